/** Import this before valkey-glide, whose own error for a missing binary would fail the test file. */
import { requireGlide } from './requirements.ts'

requireGlide()
