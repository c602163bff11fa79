/**
 * The RPC handlers for node status, the encryption phases and access (SPEC §2, §12, §21).
 *
 * If a client disconnects, its handler is interrupted, but a running cutover continues (SPEC §12, release
 * rule).
 * Proof: `test/layers/server/rpc/RpcSocket.test.ts`, `test/e2e/Access.test.ts`.
 */

import * as Effect from "effect/Effect"
import { CapabilityCheckFailed } from "../../../domain/encryption/capability/Errors.ts"
import type { CutoverTimings } from "../../../domain/encryption/cutover/CutoverTimings.ts"
import { NodeName } from "../../../domain/Ids.ts"
import * as Level from "../../../domain/membership/level/Level.ts"
import { AccessApi } from "../../../domain/server/api/AccessApi.ts"
import {
  AdminApi,
  type CutoverRehearsal as Answer,
  patienceHeader
} from "../../../domain/server/api/AdminApi.ts"
import { FaultReport } from "../../../services/base/FaultReport.ts"
import { Audit } from "../../../services/encryption/Audit.ts"
import { CapabilityGate } from "../../../services/encryption/CapabilityGate.ts"
import { Cutover, type CutoverRehearsal } from "../../../services/encryption/Cutover.ts"
import { EncryptionAdmin } from "../../../services/encryption/EncryptionAdmin.ts"
import { EncryptionSurvey } from "../../../services/encryption/EncryptionSurvey.ts"
import { Rewriter } from "../../../services/encryption/Rewriter.ts"
import { AccessAdmin } from "../../../services/membership/AccessAdmin.ts"
import { ClusterAdmin } from "../../../services/membership/ClusterAdmin.ts"
import { LevelWanted } from "../../../services/membership/LevelLimit.ts"
import { NodeStatus } from "../../../services/node/NodeStatus.ts"
import * as Requests from "./Requests.ts"

const OperatorApi = AdminApi.merge(AccessApi)

/** Release 2.0.0 shows this error as advice to upgrade, and does not retry. */
const oldRewrite = Effect.suspend(() => {
  const reason = {
    _tag: "FormatTooOld",
    format: "rewrite",
    needed: Level.sealingCopies,
    understood: Level.automatic
  } as const
  return new CapabilityCheckFailed({ nodes: [{ nodeName: NodeName.make("this-client"), reason }] })
})

export const layer = OperatorApi.toLayer(
  Effect.gen(function* () {
    const access = yield* AccessAdmin
    const admin = yield* EncryptionAdmin
    const { confirmed } = yield* Audit
    const cluster = yield* ClusterAdmin
    const cutover = yield* Cutover
    const gate = yield* CapabilityGate
    const node = yield* NodeStatus
    const report = yield* FaultReport
    const rewriter = yield* Rewriter
    const survey = yield* EncryptionSurvey
    const { serve } = yield* Requests.make
    const hasBegun = () => admin.status().storageEnvelopeIndex !== 0
    const preflight = Effect.gen(function* () {
      if (!hasBegun()) yield* confirmed()
      if (!hasBegun()) yield* Effect.andThen(gate.check, gate.checkSources)
      return {}
    }).pipe(Effect.catchTag("KekUnavailable", (refusal) => Effect.succeed({ refusal })))

    return OperatorApi.of({
      AdminStatus: () => Effect.sync(node.read),
      CatchUp: (_, { headers }) =>
        Effect.map(confirmed(Number(headers[patienceHeader]) || 0), (isConfirmed) => ({
          isConfirmed
        })),
      NodeReport: () => report.read,
      StatusSurvey: () => survey.statuses,
      EncryptionStatus: () => Effect.sync(admin.status),
      EncryptionSurvey: () => survey.read,
      EncryptionPreflight: () => preflight,
      EnableStorageEnvelope: (_, request) => serve(request, admin.enableStorageEnvelope),
      RotateDek: (rotation, request) => serve(request, admin.rotateDek(rotation)),
      Rewrite: () => oldRewrite,
      RewriteByCopy: (_, request) => serve(request, rewriter.begin),
      SlotAdd: ({ slot }, request) => serve(request, admin.addSlot(slot)),
      SlotsRemove: ({ names }, request) => serve(request, admin.removeSlots(names)),
      EnableRaftEnvelope: (_, request) => serve(request, cutover.enableRaftEnvelope),
      UpgradeFinish: (_, request) => serve(request, cluster.raiseLevel),
      UpgradeToNewest: (_, request) =>
        serve(request, Effect.provideService(cluster.raiseLevel, LevelWanted, Level.newest)),
      CutoverProgress: () =>
        Effect.sync(() => {
          const timings = cutover.timings()
          return { state: cutover.state(), ...(timings && { timings: timingsOf(timings) }) }
        }),
      CutoverDryRun: (_, request) => serve(request, Effect.map(cutover.dryRun, rehearsalOf)),

      AccessList: () =>
        Effect.sync(() => {
          const fingerprint = access.fingerprint()
          const fingerprintField = fingerprint === undefined ? {} : { fingerprint }
          return [...access.current().values()]
            .toSorted((a, b) => (a.name < b.name ? -1 : 1))
            .map((grant) => ({ ...grant, accessFile: access.fileOf(grant), ...fingerprintField }))
        }),
      AccessAdd: (grant, request) => serve(request, access.add(grant)),
      AccessAddSeveral: (grant, request) => serve(request, access.add(grant)),
      AccessChange: ({ name, rights }, request) => serve(request, access.change(name, rights)),
      AccessRenewKey: ({ keyId }, request) =>
        Effect.map(serve(request, access.renewKey(keyId)), (fingerprint) => ({ fingerprint })),
      AccessSeen: (use, request) => serve(request, access.record(use)),
      AccessUsers: ({ keyId }) => Effect.sync(() => access.usersOf(keyId)),
      AccessRemove: ({ name }, request) => serve(request, access.remove(name)),
      AccessOpen: (_, request) => serve(request, access.open)
    })
  })
)

const timingsOf = ({ ended, ...timings }: CutoverTimings) =>
  ended === undefined ? timings : { ...timings, ended }

/** Omits the `undefined` fields, as the RPC schema requires. */
const rehearsalOf = ({ cutoverIndex, nodes }: CutoverRehearsal): typeof Answer.Type => ({
  ...(cutoverIndex === undefined ? {} : { cutoverIndex }),
  nodes: nodes.map(({ nodeName, reason, softwareVersion }) => ({
    nodeName,
    ...(softwareVersion === undefined ? {} : { softwareVersion }),
    ...(reason === undefined ? {} : { reason })
  }))
})
