import { examples } from './examples.js'

examples('rest')
