import { examples } from './examples.js'

examples('sample')
