/**
 * Enforces a limit on what each client uses on this node: connections, requests, watches, audits and
 * snapshots (SPEC §9).
 *
 * Proof: `test/layers/server/rpc/WaitingRequests.test.ts`, `test/security/OneClient.test.ts`.
 */
import * as Context from "effect/Context"
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import type { Caller } from "../../../domain/membership/access/AccessPolicy.ts"
import { grantOf } from "../../../domain/membership/grants/Access.ts"
import { TooManyProposals } from "../../../domain/replication/engine/Errors.ts"
import * as Operations from "../../../domain/server/api/Operations.ts"
import type { Full } from "../../../domain/server/shares/Quotas.ts"
import { type Holder, Quotas } from "../../../domain/server/shares/Quotas.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import type { CallerRequest } from "./PermissionGuard.ts"

/**
 * The limits on concurrent audits and snapshots, which are both costly. An audit reads all data of a node.
 * While a snapshot is being saved, the disk space of overwritten data cannot be reused.
 */
const auditsMax = 8
const snapshotsMax = 8

export class ClientQuotas extends Context.Service<
  ClientQuotas,
  {
    readonly shares: Quotas
    /**
     * Returns the name of the quota that the caller's usage counts against. Returns `undefined` for callers
     * without a quota: the node's operator, and local users of a cluster without access control.
     */
    readonly holderOf: (caller: Caller) => Holder | undefined
  }
>()("sealog/ClientShares") {}

const make = Effect.gen(function* () {
  const { current, isClosed } = yield* AccessAdmin
  const settings = yield* NodeConfig
  return ClientQuotas.of({
    shares: new Quotas({
      connections: settings.clientConnectionsMax,
      requests: settings.clientRequestsMax,
      bytes: settings.clientWriteBytesMax,
      watches: settings.clientRequestsMax,
      audits: auditsMax,
      snapshots: snapshotsMax
    }),
    holderOf: (caller) => {
      if (caller._tag === "Operator") return undefined
      const access = current()
      if (caller._tag !== "Client") {
        return caller._tag === "Anybody" && access.size === 0 && !isClosed()
          ? undefined
          : "strangers"
      }
      return grantOf(access, caller.pin) === undefined ? "strangers" : caller.pin
    }
  })
})

export const layer: Layer.Layer<ClientQuotas, never, AccessAdmin | NodeConfig> = Layer.effect(
  ClientQuotas,
  make
)

/**
 * Rejects a request if too many requests are already in progress. Without limits, requests would pile up
 * while they wait for an election, a cutover or the leader's answer.
 */
export const makeInFlightLimit = Effect.gen(function* () {
  const { holderOf, shares } = yield* ClientQuotas
  /** Counts the request as in progress, and returns the function that ends the count, or the refusal. */
  return ({ caller, payload, request }: CallerRequest): (() => void) | TooManyProposals => {
    const load = Operations.loadOf(request, payload)
    const holder = holderOf(caller)
    const full = shares.take(load, holder)
    return full === undefined ? () => shares.give(load, holder) : refusalOf(full)
  }
})

const refusalOf = ({ held, max, taken: load }: Full): TooManyProposals =>
  held === "watches" || held === "audits" || held === "snapshots"
    ? new TooManyProposals({ pendingCount: max, pendingBytes: 0, held })
    : new TooManyProposals({ pendingCount: load.requests ?? 0, pendingBytes: load.bytes ?? 0 })
