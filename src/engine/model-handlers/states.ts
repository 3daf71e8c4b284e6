import type { Topic } from '../engine.js'
import type { KeyState, Step } from '../model/state.js'

/** Where the models find the states that they work on, and leave what has become of them. */
export interface States {
  /** The time by which keys end, and the wall clock for permits and queues. */
  readonly clock: { now(): number; wall(): number }
  /** The state under a name, with what is due removed. */
  read(name: string): KeyState
  /** Runs one step of a model on the state of a name, and passes its message on. */
  apply<Reply>(topic: Topic, step: (state: KeyState, nowMs: number) => Step<Reply>): Reply
  /** How many listen for a topic. */
  audience(topic: Topic): number
}
