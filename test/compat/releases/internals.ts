/**
 * Internals that the release's test setup imports to inspect a memory store and compute hash slots. They are not
 * public API: if one moves or changes, re-export it here in its old form.
 */
export { sharedStore } from '../../../src/stores/memory/store.js'
export { FREE } from '../../../src/engine/model/state.js'
export { slotOf } from '../../../src/stores/redis/clients/slot.js'
