import { contractsOverZookeeper } from '../../contract/over-zookeeper.js'

contractsOverZookeeper('3.9', ['permits'])
