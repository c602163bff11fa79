/**
 * `sealog serve`: one node, until it is told to stop or halts (SPEC §11, §17).
 *
 * stdout carries exactly one line, printed when the node serves. Nothing is opened for an address that
 * may not be served. On SIGTERM or SIGINT a leader hands over, requests are drained, then the stores
 * close, exit code 0; a halt exits with 70. Proof: `test/e2e/Serve.test.ts`.
 */
import * as Context from "effect/Context"
import * as Deferred from "effect/Deferred"
import * as Duration from "effect/Duration"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as References from "effect/References"
import * as Endpoint from "../../../domain/Endpoint.ts"
import type { NodeName } from "../../../domain/Ids.ts"
import type * as BootstrapList from "../../../domain/peer/BootstrapList.ts"
import type { Join } from "../../../domain/peer/Join.ts"
import { PeerAddress } from "../../../services/admission/PeerAddress.ts"
import { RaftEngine } from "../../../services/engine/RaftEngine.ts"
import * as AdmissionWatched from "../../admission/AdmissionWatched.ts"
import * as WayIn from "../../admission/WayIn.ts"
import * as CertificateFile from "../../encryption/CertificateFile.ts"
import * as NodeFront from "../../front/NodeFront.ts"
import * as Node from "../../node/Node.ts"
import { NodeHalted } from "../../node/NodeHalted.ts"
import * as Serving from "../../node/Serving.ts"
import * as Ballast from "../../storage/Ballast.ts"
import * as Descriptors from "../../telemetry/Descriptors.ts"
import * as TraceExport from "../../telemetry/TraceExport.ts"
import { TlsFileMissing } from "../Failure.ts"
import * as KekSource from "../KekSource.ts"
import * as Output from "../Output.ts"
import * as LogLevel from "./LogLevel.ts"
import * as LogOutput from "./LogOutput.ts"
import * as Metrics from "./Metrics.ts"
import * as NodeGarbage from "./NodeGarbage.ts"
import * as StopDeadline from "./StopDeadline.ts"
import * as UnknownSettings from "./UnknownSettings.ts"

/** Hand-over, requests and stores together; nothing else holds up the end of the process after that. */
const stopMillisMax = 30_000

/** What the flags say (`Definition`). */
export interface ServeOptions extends KekSource.Given, Metrics.Options {
  readonly directory: string
  readonly nodeName: NodeName
  readonly listen: Endpoint.Endpoint
  readonly advertise: Endpoint.Endpoint | undefined
  readonly tlsCertificateFile: string | undefined
  readonly tlsKeyFile: string | undefined
  readonly bootstrap: BootstrapList.BootstrapList | undefined
  readonly bootstrapSecret: string | undefined
  readonly join: Join | undefined
  readonly peerListen: Endpoint.Endpoint | undefined
  readonly peerAdvertise: Endpoint.Endpoint | undefined
  /** Only for a new cluster. */
  readonly beginInPlaintext: boolean
  readonly ballastBytes: number
  readonly compactionEntries: number
  readonly compactionTailEntries: number
  /** After which a data key is replaced; 0: never. */
  readonly keyDays: number
  readonly logFormat: LogOutput.LogFormat
  readonly otlpEndpoint: string | undefined
}

/** A log line before the node serves would be a second line of a refused start. */
export const serve = Effect.fnUntraced(function* (options: ServeOptions) {
  const unknown = yield* UnknownSettings.checked(options)
  const isLogged = yield* LogLevel.watched
  const { layer, release } = LogOutput.make({
    format: options.logFormat,
    isLogged,
    write: yield* Output.logger
  })
  const certificate = yield* certificateOf(options)
  const { nodeName, otlpEndpoint } = options
  const warned = Effect.forEach(unknown, (name) =>
    Effect.logWarning(`${UnknownSettings.sentenceOf(name)}. This node ignores it`)
  )
  return yield* Effect.andThen(warned, run(options, release)).pipe(
    Effect.provide(
      otlpEndpoint === undefined ? Layer.empty : TraceExport.layer(otlpEndpoint, nodeName)
    ),
    Effect.provide(certificate),
    Effect.provide(layer),
    Effect.provideService(References.MinimumLogLevel, "All")
  )
}, Effect.scoped)

/** Of both files, or of none. */
const certificateOf = ({
  tlsCertificateFile: certificate,
  tlsKeyFile: key
}: ServeOptions): Effect.Effect<
  Layer.Layer<never, CertificateFile.CertificateUnusable>,
  TlsFileMissing
> => {
  if (certificate === undefined && key === undefined) return Effect.succeed(Layer.empty)
  return certificate === undefined || key === undefined
    ? Effect.fail(new TlsFileMissing())
    : Effect.succeed(CertificateFile.layer({ certificate, key }))
}

const run = Effect.fnUntraced(function* (options: ServeOptions, serves: Effect.Effect<void>) {
  yield* StopDeadline.ofProcess(stopMillisMax)
  yield* NodeGarbage.ofProcess
  const { advertise, directory, nodeName } = options
  const hasKek = KekSource.isGiven(options)
  const listen = yield* Serving.listenOf({ ...options, hasKek })
  const kek = yield* KekSource.layerOf(options)
  const peers = yield* WayIn.peersOf({ ...options, hasKek })
  const { compactionEntries, compactionTailEntries, keyDays } = options
  const keyAgeMaxMillis = Duration.toMillis(Duration.days(keyDays))
  const settings = { compactionEntries, compactionTailEntries, keyAgeMaxMillis }
  const served = yield* Deferred.make<string | undefined>()
  const clientEndpoint = Deferred.await(served)
  const { health, metrics, opened } = yield* Metrics.make(options)
  const admission = AdmissionWatched.layer(peers.admission, {
    begin: Effect.asVoid(metrics),
    waitsFor: (detail) => health.waiting(detail)
  })
  // In two steps, so that everything of the socket is released before anything of the node.
  const node = yield* Layer.build(
    Node.layerPeer({
      ...{ directory, nodeName, clientEndpoint, settings, ...peers, admission },
      beginSealed: !options.beginInPlaintext
    }).pipe(Layer.provide(kek))
  )
  yield* Effect.provideContext(opened, node)
  const watched = yield* metrics
  const front = Context.merge(
    node,
    yield* Layer.build(NodeFront.layer).pipe(Effect.provideContext(node))
  )
  const { bound, reachedAt } = yield* Serving.start({ advertise, directory, listen }).pipe(
    Effect.provideContext(front)
  )
  yield* Effect.addFinalizer(() => Effect.sync(() => health.stopping()))
  yield* Deferred.succeed(served, reachedAt)
  const engine = Context.get(node, RaftEngine)
  const halted = Effect.mapError(engine.stopped, (cause) => new NodeHalted({ cause }))
  // It may have halted while it replayed its log: then it is not ready, and never will be.
  if (engine.halted() !== undefined) return yield* halted
  const also = addressesOf({
    peer: Context.get(node, PeerAddress).address,
    metrics: watched?.address
  })
  health.serving()
  // A node serves whether or not somebody can be told that it does.
  yield* Effect.ignore(Output.line(JSON.stringify({ ready: true, listen: bound, ...also })))
  yield* serves
  const ballast = Ballast.layer({ directory, bytes: options.ballastBytes })
  const beside = Layer.mergeAll(ballast, Descriptors.watch(Descriptors.reader()), Serving.beside)
  yield* Layer.build(beside).pipe(Effect.provideContext(front))
  return yield* halted
}, Effect.scoped)

/** As text, those that there are. */
const addressesOf = (addresses: Readonly<Record<string, Endpoint.Endpoint | undefined>>) =>
  Object.fromEntries(
    Object.entries(addresses).flatMap(([name, address]) =>
      address === undefined ? [] : [[name, Endpoint.format(address)]]
    )
  )
