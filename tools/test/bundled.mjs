// A faster replacement for `--import tsx` in the child processes of tests. See bundle-hooks.mjs.
import { register } from 'node:module'

register('./bundle-hooks.mjs', import.meta.url)
