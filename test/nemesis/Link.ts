/** The state of the link between a client and a target: cut, or joined with a `Traffic` each way. */
import type { Traffic } from "./Flow.ts"

export type Link =
  /**
   * Existing connections are reset, and new ones are reset as soon as they are accepted. The proxy keeps
   * listening, because otherwise another process might take its port.
   */
  | { readonly _tag: "Cut" }
  | { readonly _tag: "Joined"; readonly toTarget: Traffic; readonly toClient: Traffic }

export const pass: Traffic = { _tag: "Pass" }
export const hold: Traffic = { _tag: "Hold" }
export const drop: Traffic = { _tag: "Drop" }

export const delay = (millis: number, jitterMillis = 0): Traffic => ({
  _tag: "Delay",
  millis,
  jitterMillis
})

export const slow = (bytesPerSecond: number): Traffic => ({ _tag: "Slow", bytesPerSecond })

export const cut: Link = { _tag: "Cut" }

/** A direction that is omitted passes all traffic. */
export const joined = ({
  toClient = pass,
  toTarget = pass
}: {
  readonly toTarget?: Traffic
  readonly toClient?: Traffic
} = {}): Link => ({ _tag: "Joined", toTarget, toClient })

/**
 * Silently blocks both directions, including opens and closes. A client that gives up before its connection
 * gets through never reaches the target.
 */
export const blackHole = (traffic: Traffic = hold): Link =>
  joined({ toTarget: traffic, toClient: traffic })
