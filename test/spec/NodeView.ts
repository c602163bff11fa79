/**
 * The part of a node's state on which the model (`test/spec/model/cutover.qnt`) and the real core must agree,
 * as one line of text.
 *
 * Two nodes are equal if their lines are equal. The view omits what only one side has: messages in flight,
 * registrations (every opening is registered in advance), and values.
 */

/** `key` is the DEK that a marker names or a rotation introduces: 0 for the first, 1 for the second. */
export interface EntryView {
  readonly kind: "Noop" | "User" | "Rotation" | "Marker"
  readonly term: number
  readonly key: number
  readonly isSealed: boolean
}

export interface NodeView {
  readonly term: number
  readonly leads: boolean
  /** Starts at index 1. The first `base` entries are compacted, and are not compared. */
  readonly log: ReadonlyArray<EntryView>
  readonly base: number
  readonly commit: number
  readonly applied: number
  readonly key: number
  readonly cutover: number
  /** Whether the wrap flag is set. */
  readonly flag: boolean
  readonly isClosed: boolean
  readonly inflight: number
  readonly program: string
  /** For each admitted user request that is not yet in a batch, the term in which it was admitted. */
  readonly queue: ReadonlyArray<number>
  readonly inbox: ReadonlyArray<EntryView>
  readonly isIntakeOpen: boolean
  readonly markerCounts: boolean
}

export function textOf(node: NodeView): string {
  const log = node.log.slice(node.base).map(entryText).join(" ")
  return [
    `${node.leads ? "leader" : "follower"} ${node.term}`,
    `log ${node.base}:[${log}]`,
    `commit ${node.commit}`,
    `applied ${node.applied} key ${node.key} cutover ${node.cutover}`,
    `${node.flag ? "seals" : "plain"} ${node.isClosed ? "closed" : "open"} ${node.inflight}`,
    node.program,
    `queue [${node.queue.join(" ")}] inbox [${node.inbox.map(entryText).join(" ")}]`,
    `intake ${node.isIntakeOpen ? "open" : "shut"}`,
    node.markerCounts ? "a marker counts" : "no marker counts"
  ].join(", ")
}

function entryText({ isSealed, key, kind, term }: EntryView): string {
  const keySuffix = kind === "Marker" || kind === "Rotation" ? `/${key}` : ""
  return `${kind[0]}${term}${keySuffix}${isSealed ? "*" : ""}`
}
