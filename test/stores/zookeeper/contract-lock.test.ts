import { contractsOverZookeeper } from '../../contract/over-zookeeper.js'

contractsOverZookeeper('3.8', ['lock'])
