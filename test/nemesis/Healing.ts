/**
 * Ends all faults, checks that the cluster recovers within a time limit, and reads every key on every node.
 */
import * as Data from "effect/Data"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import { hangMillis } from "../../scripts/processes/HangGuard.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import type { RangePage } from "../../src/services/store/KvStore.ts"
import * as Calls from "./Calls.ts"
import type { Nodes } from "./Nodes.ts"
import { type Operator, until } from "./Operator.ts"
import type { Recorder } from "./Recorder.ts"

/** The cluster did not recover. */
export class NotHealed extends Data.TaggedError("NotHealed")<{ readonly message: string }> {}

/** Fails with `NotHealed` if the effect takes longer than `hangMillis`. */
export const within = (what: string) =>
  Effect.timeoutOrElse({
    duration: hangMillis,
    orElse: () => Effect.fail(new NotHealed({ message: `${what} within ${hangMillis} ms` }))
  })

/** Returns once each member has acknowledged a write and the nodes in `leaving` have been removed. */
export const heal = Effect.fnUntraced(function* (
  nodes: Nodes,
  operator: Operator,
  recorder: Recorder,
  leaving: ReadonlySet<NodeName> = new Set()
) {
  nodes.links.heal()
  nodes.clientLinks.heal()
  const concurrently = { concurrency: "unbounded", discard: true } as const
  yield* Effect.forEach(nodes.names(), (name) => nodes.signal(name, "SIGCONT"), concurrently)
  yield* Effect.forEach(nodes.names().filter(nodes.isKilled), nodes.restart, concurrently)
  yield* writeUntilAcknowledged(nodes, operator, recorder, "anybody", undefined).pipe(
    within("no node accepts a write")
  )
  yield* Effect.forEach(leaving, (name) => completeRemoval(nodes, operator, name), {
    discard: true
  })
  yield* dismissNonMembers(nodes, operator)
  const [unexpectedExit] = nodes.endedByThemselves()
  if (unexpectedExit !== undefined) return yield* new NotHealed({ message: unexpectedExit })
  yield* Effect.forEach(
    nodes.names(),
    (name) =>
      Effect.andThen(
        nodes.ready(name),
        writeUntilAcknowledged(nodes, operator, recorder, name, name)
      ).pipe(within(`${name} accepts no write`)),
    concurrently
  )
})

/** Retries a write until it is acknowledged, at the named node or else at random nodes. */
const writeUntilAcknowledged = (
  nodes: Nodes,
  { way }: Operator,
  recorder: Recorder,
  client: string,
  nodeName: string | undefined
) => {
  let attempts = 0
  const at = nodeName === undefined ? undefined : nodes.endpointOf(nodeName)
  return until(
    Effect.suspend(() => {
      attempts += 1
      const [key, value] = [`healed-${client}`, `healed-${client}.${attempts}`]
      const request = {
        ...{ client, isInSession: false },
        writes: [{ _tag: "Put", key, value } as const]
      }
      const put = way.call((to) => Calls.put(to, key, value), at)
      return Effect.map(recorder.run(request, put), ({ answer }) => answer !== undefined)
    })
  )
}

/**
 * An abandoned removal may still take effect at any time, so this retries it until it is confirmed. If a
 * node later delivers the earlier request, that request finds nothing to remove.
 */
const completeRemoval = (nodes: Nodes, operator: Operator, name: NodeName) =>
  operator
    .removed(name)
    .pipe(
      within(`${name} is not removed`),
      Effect.andThen(nodes.names().includes(name) ? nodes.dismiss(name) : Effect.void)
    )

/** Kills the nodes that did not become members in time. */
const dismissNonMembers = Effect.fnUntraced(function* (nodes: Nodes, operator: Operator) {
  const leader = yield* awaitLeader(operator)
  const rows = yield* operator.way.call(({ call }) => call("MemberList"), nodes.endpointOf(leader))
  const members = new Set<string>(rows.map(({ nodeName }) => nodeName))
  for (const name of nodes.names().filter((name) => !members.has(name))) {
    yield* nodes.dismiss(name)
  }
})

const awaitLeader = (operator: Operator) => answered(operator.leader).pipe(within("no node leads"))

/** Makes a linearizable read of each key on each node, and records every read in the history. */
export const readAll = (
  nodes: Nodes,
  { way }: Operator,
  recorder: Recorder,
  keys: ReadonlyArray<string>
) =>
  Effect.forEach(
    nodes.names(),
    (nodeName) =>
      Effect.forEach(
        keys,
        (key) => {
          const request = { client: `reader of ${nodeName}`, writes: [], isInSession: false }
          const get = way.call((to) => Calls.get(to, key), nodes.endpointOf(nodeName))
          return until(Effect.map(recorder.run(request, get), ({ answer }) => answer !== undefined))
        },
        { concurrency: 8, discard: true }
      ).pipe(within(`${nodeName} does not answer every read`)),
    { concurrency: "unbounded", discard: true }
  )

/**
 * Compares the local contents of all nodes, using stale reads. Call it after all writes have stopped. Waits
 * until all nodes are at the same revision, and returns that revision and the differences.
 */
export const replicas = Effect.fnUntraced(function* (nodes: Nodes, { way }: Operator) {
  const readContents = Effect.fnUntraced(function* (nodeName: string) {
    const page = (continuation: Uint8Array | undefined) =>
      way.call(
        (to) => to.range({ span: everything, limit: pageEntries, continuation, stale: true }),
        nodes.endpointOf(nodeName)
      )
    return { nodeName, ...(yield* allPages(page)) }
  })
  const contents = yield* answered(
    Effect.map(Effect.forEach(nodes.names(), readContents), (all) =>
      new Set(all.flatMap(({ revisions }) => revisions)).size === 1 ? all : undefined
    )
  ).pipe(within("the members do not reach the same revision"))
  const [first, ...others] = contents
  const lastRevision = first!.revisions[0]!
  return {
    lastRevision,
    differing: others
      .filter(({ text }) => text !== first!.text)
      .map(
        ({ nodeName }) => `${nodeName} and ${first!.nodeName} differ at revision ${lastRevision}`
      )
  }
})

/** Small enough that most episodes need several pages. */
const pageEntries = 50

/** Reads all pages. Returns their entries as text, and the revision of each page. */
export const allPages = Effect.fnUntraced(function* <E>(
  page: (continuation: Uint8Array | undefined) => Effect.Effect<RangePage, E>
) {
  const texts: Array<string> = []
  const revisions: Array<number> = []
  let continuation: Uint8Array | undefined
  do {
    const next = yield* page(continuation)
    texts.push(textOf(next))
    revisions.push(next.revision)
    continuation = next.continuation
  } while (continuation !== undefined)
  return { text: texts.join("\n"), revisions }
})

const everything = { _tag: "Prefix", prefix: new Uint8Array() } as const

const textOf = ({ entries }: RangePage): string =>
  JSON.stringify(entries.map(({ key, revision, value }) => [hexOf(key), revision, hexOf(value)]))
const hexOf = (bytes: Uint8Array): string => Buffer.from(bytes).toString("hex")
