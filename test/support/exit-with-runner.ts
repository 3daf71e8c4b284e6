/**
 * Ends a worker, and so its servers, as soon as vitest is stopped. A worker exits when it fails to send a message, which
 * would otherwise happen only after the current test. `process.exit()` cannot be used, because vitest replaces it.
 */
if (process.listenerCount('disconnect') === 0) process.once('disconnect', () => process.send?.('exit'))

export {}
