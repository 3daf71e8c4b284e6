/**
 * What the set-up of the release's tests takes from below the public API, to look into a store and to find a key's slot.
 * Nobody was promised any of it: where it moves or changes, it is given its old form here.
 */
export { sharedStore } from '../../../src/stores/memory/store.js'
export { FREE } from '../../../src/engine/model/state.js'
export { slotOf } from '../../../src/stores/redis/clients/slot.js'
