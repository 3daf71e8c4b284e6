import type { Delivery } from '../../../engine/engine.js'
import type { Handlers, SpinOperation, ReleaseReply } from '../../../engine/operations.js'
import * as scripts from '../scripts.js'
import { ended, graveOf, type Grave } from './moving.js'
import type { ScriptRunner } from './script-runner.js'

/** The spin lock's operations as scripts. */
export const spinCommands: Handlers<SpinOperation, [ScriptRunner, Delivery], true> = {
  'spin.release': ({ name, owner, keepMs, entombMs }, runner, delivery) => {
    const end = (grave: Grave): Promise<ReleaseReply> =>
      runner.send(scripts.spinRelease, { lock: name, owner, keepMs, ...grave }, delivery)
    return ended(graveOf(name, owner, entombMs), end, { own: name, runner, delivery })
  },
  'spin.force': ({ name, owners }, runner, delivery) =>
    runner.send(scripts.spinForce, { lock: name, owners }, delivery),
}
