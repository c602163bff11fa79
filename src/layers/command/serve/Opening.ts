/**
 * One opening of the node of `sealog serve`: it opens the node, serves it, and ends when the node halts.
 *
 * A `Place` does what differs between a log on disk and a log in a database.
 * Proof: `test/e2e/Serve.test.ts`, `test/e2e/DatabaseService.test.ts`.
 */
import * as Cause from "effect/Cause"
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type * as Scope from "effect/Scope"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as Limits from "../../../domain/Limits.ts"
import { StateNotRebuilt } from "../../../domain/replication/integrity/Rebuild.ts"
import * as StateDamage from "../../../domain/replication/integrity/StateDamage.ts"
import type { ListenFailure } from "../../../domain/server/api/Errors.ts"
import type { KekProvider } from "../../../services/encryption/KekProvider.ts"
import type { NodeSettingsInput } from "../../../services/node/NodeConfig.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Rebuilds } from "../../../services/replication/Rebuilds.ts"
import { OpenFiles } from "../../../services/storage/OpenFiles.ts"
import * as Descriptors from "../../base/telemetry/Descriptors.ts"
import type { NodeHealth } from "../../base/telemetry/NodeHealth.ts"
import * as CatchUp from "../../node/CatchUp.ts"
import type * as DatabaseNode from "../../node/DatabaseNode.ts"
import * as ElectionTimeout from "../../node/ElectionTimeout.ts"
import type * as Node from "../../node/Node.ts"
import { NodeHalted } from "../../node/NodeHalted.ts"
import * as Serving from "../../node/Serving.ts"
import * as NodeFront from "../../server/forwarding/NodeFront.ts"
import { DonorAway, ofStart } from "../Failure.ts"
import * as KekSource from "../KekSource.ts"
import * as Output from "../Output.ts"
import * as KekWait from "./KekWait.ts"
import * as Metrics from "./Metrics.ts"
import type { Common, ServeOptions } from "./Options.ts"

/** The services that a node has wherever its log is. */
type Services = Extract<
  Layer.Success<ReturnType<typeof Node.layerPeer>>,
  Layer.Success<ReturnType<typeof DatabaseNode.served>>
>

/** What a `Place` needs in order to open a node. */
export interface Parts {
  readonly kek: Layer.Layer<KekProvider>
  readonly settings: NodeSettingsInput
  readonly beginSealed: boolean
  /** Completes once the node listens for clients. */
  readonly clientEndpoint: Effect.Effect<string | undefined>
  readonly health: NodeHealth
  /** Opens the metrics port before the node is open. */
  readonly metrics: Effect.Effect<unknown, ListenFailure>
  readonly releaseLog: Effect.Effect<void>
}

export interface Opened {
  readonly node: Context.Context<Services>
  readonly peerAddress?: Endpoint.Endpoint | undefined
  /** The place's own background tasks. They start after the ready line, on the services of `NodeFront`. */
  readonly tasks?: Layer.Layer<never, Error, Services>
  /** Fails once the node must close, although it has not halted. */
  readonly ousted?: Effect.Effect<never, Error>
}

export type Open = (parts: Parts) => Effect.Effect<Opened, Error, Scope.Scope>

/** Where the log is. A place calls `serve` for each opening, and fails with the error of the exit. */
export type Place = (
  serve: (open: Open) => Effect.Effect<never, Error>
) => Effect.Effect<never, Error>

export interface Process {
  readonly releaseLog: Effect.Effect<void>
  /** The addresses of the ready line. A reopened node keeps its ports, and prints no second line. */
  announced: Pick<Common, "listen" | "metricsListen"> | undefined
}

export const run: (
  options: ServeOptions,
  open: Open,
  process: Process
) => Effect.Effect<never, Error> = Effect.fnUntraced(function* (options, open, process) {
  const listen = yield* Serving.listenOf({ ...options, hasKek: KekSource.isGiven(options) })
  const kek = Layer.provide(KekWait.layer, yield* KekSource.layerOf(options))
  const clientAddress = yield* Deferred.make<string | undefined>()
  const { health, metrics, opened } = yield* Metrics.make(options)
  // Build the node before its client socket. Shutdown runs in reverse order, so the socket closes first.
  const { node, ousted, peerAddress, tasks } = yield* Effect.mapError(
    open({
      kek,
      settings: settingsOf(options),
      beginSealed: !options.beginInPlaintext,
      clientEndpoint: Deferred.await(clientAddress),
      health,
      metrics,
      releaseLog: process.releaseLog
    }),
    ofStart
  )
  yield* Effect.provideContext(opened, node)
  const metricsServer = yield* metrics
  const front = Context.merge(
    node,
    yield* Layer.build(NodeFront.layer).pipe(Effect.provideContext(node))
  )
  const { bound, reachedAt } = yield* Serving.start({ ...options, listen }).pipe(
    Effect.provideContext(front)
  )
  yield* Effect.addFinalizer(() => Effect.sync(() => health.stopping()))
  yield* Deferred.succeed(clientAddress, reachedAt)
  const engine = Context.get(node, RaftEngine)
  const awaitHalt = Effect.provideContext(halted, node)
  // If the node halted while replaying the Raft log, fail now, before the ready line is printed.
  const halt = engine.halted()
  if (halt !== undefined && halt.servesStaleReads !== true) return yield* awaitHalt
  const otherAddresses = addressesOf({ peer: peerAddress, metrics: metricsServer?.address })
  const becomeReady = Effect.map(CatchUp.withLeader(engine), () => health.serving()).pipe(
    Effect.andThen(Effect.provideContext(warnOfPlaintext, node))
  )
  yield* Effect.forkScoped(becomeReady, { startImmediately: true })
  // The node keeps serving even if the ready line cannot be written.
  const readyLine = JSON.stringify({ ready: true, listen: bound, ...otherAddresses })
  if (process.announced === undefined) yield* Effect.ignore(Output.line(readyLine))
  process.announced = {
    listen: Endpoint.parse(bound ?? "") ?? options.listen,
    metricsListen: metricsServer?.address
  }
  yield* process.releaseLog
  const backgroundTasks = Layer.merge(tasks ?? Layer.empty, Descriptors.watch(Descriptors.reader()))
  yield* Layer.build(backgroundTasks).pipe(Effect.provideContext(front))
  return yield* Effect.raceFirst(awaitHalt, ousted ?? Effect.never)
}, Effect.scoped)

/** Run this after the node has caught up, because a new or lagging member does not know the phase. */
const warnOfPlaintext: Effect.Effect<void, never, NodeStatus> = NodeStatus.use(({ read }) => {
  const { awaitsEncryption, isInDatabase } = read()
  if (awaitsEncryption !== true) return Effect.void
  const finding =
    isInDatabase === true
      ? "this instance has a KEK, but the log in the database is not encrypted. If the log was encrypted before, its rows have been replaced: stop the service, and restore the database. Otherwise, once every instance has the KEK,"
      : "this node has a KEK, but the store is not encrypted. Once every member has the KEK,"
  return Effect.logWarning(
    `${finding} run \`sealog encryption enable\`. To keep plaintext instead, pass --begin-in-plaintext`
  )
})

const settingsOf = (options: Common): NodeSettingsInput => ({
  ...(options.compactionEntries && { compactionEntries: options.compactionEntries }),
  compactionTailEntries: options.compactionTailEntries,
  keepHistoryBytes: options.historyMebibytes * Limits.mebibyte,
  keyAgeMaxMillis: Duration.toMillis(Duration.days(options.keyDays)),
  storeBytesMax: options.storeBytesMax,
  allowLocalUsers: options.allowLocalUsers,
  ...(options.electionTimeoutMillis && ElectionTimeout.settingsOf(options.electionTimeoutMillis)),
  ...(options.isExpiryOff && { expiryKeysMax: 0 })
})

/** Closes a node that has halted on a damaged state. */
export class MustReopen extends Error {}

/** Fails when the node halts, unless it still serves stale reads. */
const halted: Effect.Effect<never, Error, RaftEngine | Rebuilds> = Effect.gen(function* () {
  const { halted: haltOf, stopped } = yield* RaftEngine
  const error = Cause.squash(yield* Effect.flip(Effect.sandbox(stopped)))
  if (haltOf()?.servesStaleReads === true) return yield* Effect.never
  const obstacle = (yield* Rebuilds).obstacle()
  const canReopen = (yield* (yield* OpenFiles).check) === undefined
  if (StateDamage.isDamage(error) && obstacle !== "noPeers" && canReopen) {
    if (obstacle === undefined) return yield* Effect.fail(new MustReopen())
    const cause = new StateNotRebuilt({ obstacle, problem: (error as Error).message })
    return yield* obstacle === "noDonor" ? new DonorAway({ cause }) : new NodeHalted({ cause })
  }
  return yield* Effect.mapError(stopped, (cause) => new NodeHalted({ cause }))
})

/** Formats the addresses as text, and omits the undefined ones. */
const addressesOf = (addresses: Readonly<Record<string, Endpoint.Endpoint | undefined>>) =>
  Object.fromEntries(
    Object.entries(addresses).flatMap(([name, address]) =>
      address === undefined ? [] : [[name, Endpoint.format(address)]]
    )
  )
