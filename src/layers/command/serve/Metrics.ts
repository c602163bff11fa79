/**
 * Serves a node's health and metrics, even while the node waits to join a cluster or shuts down. Anyone may
 * read the health. If the server listens on a loopback address, anyone may by default read the metrics too.
 * On any other address, reading the metrics requires the `metrics` role.
 *
 * Proof: `test/e2e/Metrics.test.ts`, `test/e2e/Certificate.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Option from "effect/Option"
import * as Scope from "effect/Scope"
import * as Semaphore from "effect/Semaphore"
import type * as Endpoint from "../../../domain/Endpoint.ts"
import type { Pin } from "../../../domain/Ids.ts"
import * as AccessPolicy from "../../../domain/membership/access/AccessPolicy.ts"
import { grantOf, usesKeys } from "../../../domain/membership/grants/Access.ts"
import { AccessDenied } from "../../../domain/membership/grants/Errors.ts"
import * as Operations from "../../../domain/server/api/Operations.ts"
import { ClusterKey } from "../../../services/encryption/ClusterKey.ts"
import { ServerCertificate } from "../../../services/encryption/ServerCertificate.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import * as ListenWait from "../../base/socket/ListenWait.ts"
import { ServerKeys } from "../../base/socket/ServerKeys.ts"
import { NodeHealth } from "../../base/telemetry/NodeHealth.ts"
import * as ProcessMetrics from "../../base/telemetry/ProcessMetrics.ts"
import * as MetricsServer from "../../server/MetricsServer.ts"
import * as DeniedRequests from "../../server/rpc/DeniedRequests.ts"
import * as UnknownClients from "../../server/rpc/UnknownClients.ts"

const request = Operations.metrics

const notProven = new AccessDenied({ reason: "notProven" })

type Verdict = Effect.Effect<MetricsServer.Refusal | undefined>

const mayBeBehind: Verdict = Effect.succeed("mayBeBehind")

/** How many requests of unknown clients may wait for the leader, in the queue of all reads. */
const waitsMax = 8

/**
 * Returns a function that checks whether a client may read the metrics. Run this effect only after the node
 * has started.
 */
const makeAccessCheck = Effect.gen(function* () {
  const applied = yield* AppliedState
  const reportDenial = yield* DeniedRequests.make
  const { confirmed, current, saw } = yield* AccessAdmin
  const waits = yield* Semaphore.make(waitsMax)
  const gate = UnknownClients.gateOf({
    current,
    confirmed: Effect.flatMap(waits.withPermitsIfAvailable(1)(confirmed), Effect.fromOption)
  })
  const refusalOf = (pin: Pin | undefined, hostName: string): AccessDenied | undefined => {
    const { access } = applied.members
    const caller: AccessPolicy.Caller | undefined = pin && { _tag: "Client", pin }
    const refusal =
      caller === undefined ? notProven : AccessPolicy.refusalOf(access, caller, request, undefined)
    if (pin !== undefined) saw(pin, hostName)
    if (refusal === undefined) return undefined
    reportDenial(
      request,
      caller === undefined ? "a stranger" : AccessPolicy.nameOf(access, caller),
      refusal
    )
    return refusal
  }
  return (pin: Pin | undefined, hostName: string): Verdict =>
    gate(
      pin === undefined ? { _tag: "Stranger" } : { _tag: "Client", pin },
      (): Verdict => Effect.sync(() => refusalOf(pin, hostName)),
      () => mayBeBehind
    )
})

export interface Options {
  readonly metricsListen: Endpoint.Endpoint | undefined
  /** If true, metrics require an access file even on a loopback address. */
  readonly metricsNeedAccess: boolean
}

export const make = Effect.fnUntraced(function* (options: Options) {
  const { metricsListen: listen, metricsNeedAccess } = options
  const scope = yield* Effect.scope
  const certificate = Option.getOrUndefined(yield* Effect.serviceOption(ServerCertificate))
  const health = new NodeHealth()
  let node:
    | {
        readonly key: ClusterKey["Service"]
        readonly judge: MetricsServer.Guard["refusalOf"]
        readonly access: AccessAdmin["Service"]
      }
    | undefined
  const guard: MetricsServer.Guard = {
    isNeededLocally: metricsNeedAccess,
    keys: new ServerKeys({
      certificate,
      cluster: { current: () => node?.key.current(), all: () => node?.key.all() ?? [] }
    }),
    refusalOf: (pin, hostName) => {
      if (node !== undefined) return node.judge(pin, hostName)
      return pin === undefined ? Effect.succeed(notProven) : mayBeBehind
    },
    maySeeClients: (pin) => {
      const grant = node && grantOf(node.access.current(), pin)
      return grant !== undefined && !usesKeys(grant.role)
    }
  }
  const open = Effect.gen(function* () {
    if (listen === undefined) return undefined
    yield* Layer.build(ProcessMetrics.layer)
    return yield* ListenWait.awaited(MetricsServer.serve(listen, health, guard))
  })
  return {
    health,
    /**
     * Opens the metrics port, at most once. `Opening` runs this after the startup checks, or earlier if
     * the node has to wait for its cluster. The port stays open until the client socket has closed, so that
     * the shutdown can still be monitored.
     */
    metrics: yield* Effect.cached(Scope.provide(open, scope)),
    /**
     * Gives the metrics server access to the node's status, cluster key and client permissions. Run this
     * after the node's startup checks.
     */
    opened: Effect.gen(function* () {
      health.opened(yield* NodeStatus)
      node = { key: yield* ClusterKey, judge: yield* makeAccessCheck, access: yield* AccessAdmin }
    })
  }
})
