// A faster replacement for `--import tsx` in the child processes of tests. See bundle-hooks.mjs.
import module from 'node:module'
import { resolveSync } from './bundle-hooks.mjs'

// Node 26 deprecates `register`, and Node 20 lacks its successor.
if (module.registerHooks === undefined) module.register('./bundle-hooks.mjs', import.meta.url)
else module.registerHooks({ resolve: resolveSync })
