import { examples } from './examples.ts'

examples('rest')
