/** Expresses durations in multiples of a node's default election timeout. */
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"

export const electionMillis =
  NodeConfigLive.defaults.tickMillis * NodeConfigLive.defaults.electionTicks

export const inTimeouts = (millis: number): string => (millis / electionMillis).toFixed(2)
