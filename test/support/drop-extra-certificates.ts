/**
 * Hides NODE_EXTRA_CA_CERTS from child processes, because parsing a system's certificates triples Node's start-up
 * time. Only npm needs them, and gets them back through `npmEnv()` in tools/servers/runtimes.mjs.
 */
const certificates = process.env['NODE_EXTRA_CA_CERTS']
if (certificates !== undefined) process.env['NPM_EXTRA_CA_CERTS'] = certificates
delete process.env['NODE_EXTRA_CA_CERTS']

export {}
