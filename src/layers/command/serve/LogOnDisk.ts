/**
 * Opens the node of `sealog serve` as a member of a cluster, with its log in the data directory.
 *
 * Proof: `test/e2e/Serve.test.ts`, `test/e2e/Rebuild.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import { AdmissionRefused } from "../../../domain/replication/peer/Errors.ts"
import { Invitations } from "../../../services/node/Invitations.ts"
import { PeerAddress } from "../../../services/node/PeerAddress.ts"
import { defaultPolicy, RebuildPolicy } from "../../../services/replication/RebuildPolicy.ts"
import * as ListenWait from "../../base/socket/ListenWait.ts"
import * as AdmissionProgress from "../../node/joining/AdmissionProgress.ts"
import * as PeerOptions from "../../node/joining/PeerOptions.ts"
import * as Node from "../../node/Node.ts"
import * as Serving from "../../node/Serving.ts"
import * as Ballast from "../../storage/Ballast.ts"
import * as DatabaseCache from "../../storage/DatabaseCache.ts"
import { DatabaseRefused } from "../Failure.ts"
import * as KekSource from "../KekSource.ts"
import * as ConfigFile from "./ConfigFile.ts"
import { MustReopen, type Opened, type Parts, type Place } from "./Opening.ts"
import type { Common, OnDisk } from "./Options.ts"
import { hasData } from "./UnknownSettings.ts"

type Options = Common & OnDisk

export const make: (options: Options) => Effect.Effect<Place, DatabaseRefused> = Effect.fnUntraced(
  function* (options) {
    const { directory } = options
    // Otherwise, an instance that has lost its `--database` would serve a new, empty store.
    if (!hasData(directory) && DatabaseCache.isIn(directory)) {
      const message = `${directory} was used with a database; pass --database, or choose an empty directory`
      return yield* new DatabaseRefused({ message })
    }
    const later = { ...options, rebuildState: false, forgetRollback: false }
    return Effect.fnUntraced(function* (serve) {
      // The limit of one automatic rebuild a day bounds the reopenings.
      for (let current = options; ; current = later) {
        const error = yield* Effect.flip(serve((parts) => open(current, parts)))
        if (!(error instanceof MustReopen)) return yield* Effect.fail(error)
      }
    }) satisfies Place
  }
)

const open = Effect.fnUntraced(function* (options: Options, parts: Parts) {
  const { directory, forgetRollback, nodeName, rebuildState } = options
  const { beginSealed, clientEndpoint, health, kek, metrics, settings } = parts
  const peers = yield* PeerOptions.peersOf({ ...options, hasKek: KekSource.isGiven(options) })
  let wasMember = true
  // A failed first start leaves files behind, but the node is still new, and its address may be mistyped.
  const asNew = Layer.succeed(ListenWait.IsAddressExpected, false)
  const admission = AdmissionProgress.layer(peers.admission, {
    begin: Effect.gen(function* () {
      wasMember = false
      // A failed first start can leave a directory that exists, but has no cluster yet.
      yield* Effect.mapError(
        ConfigFile.requireComplete(options),
        ({ path, reason }) => new AdmissionRefused({ by: `the configuration in ${path}`, reason })
      )
      yield* Effect.provide(metrics, asNew)
    }),
    waitsFor: (detail) => health.waiting(detail)
  }).pipe(Layer.provide(asNew))
  const node = yield* Layer.build(
    Node.layerPeer({
      directory,
      nodeName,
      clientEndpoint,
      settings,
      ...peers,
      admission,
      rebuildState,
      forgetRollback,
      beginSealed
    }).pipe(Layer.provide(kek))
  ).pipe(
    // A supervisor that gets no answer from `/healthz` would end a long rebuild.
    Effect.provideService(RebuildPolicy, { ...defaultPolicy, onBegin: Effect.ignore(metrics) })
  )
  for (const flag of ["bootstrap", "join"] as const) {
    if (!wasMember || options[flag] === undefined) continue
    yield* Effect.logInfo(`--${flag} is ignored, because ${directory} already belongs to a cluster`)
  }
  const tasks = Layer.merge(
    Ballast.layer({ directory, bytes: options.ballastBytes }),
    Layer.provide(Serving.beside, Layer.succeed(Invitations, Context.get(node, Invitations)))
  )
  return { node, peerAddress: Context.get(node, PeerAddress).address, tasks } satisfies Opened
})
