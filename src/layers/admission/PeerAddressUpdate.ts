/**
 * Updates the rows of members in the log (SPEC §15): the address of the only member of a cluster, which can
 * be joined from then on, and of one that has moved; and the pin of a member that has a new key.
 *
 * What must never happen here: a row that sends members to a copy, while the original is where it was.
 * Proof: `test/e2e/ServePeers.test.ts`, `test/e2e/MovedMember.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../domain/Endpoint.ts"
import * as Members from "../../domain/members/Members.ts"
import { Opening } from "../../services/admission/Opening.ts"
import { PeerAddress } from "../../services/admission/PeerAddress.ts"
import { AppliedState } from "../../services/engine/AppliedState.ts"
import { RaftEngine } from "../../services/engine/RaftEngine.ts"
import { NodeConfig } from "../../services/node/NodeConfig.ts"
import { Transport } from "../../services/peer/Transport.ts"
import { FreeSpace } from "../../services/storage/FreeSpace.ts"
import * as NodeKeyChange from "./NodeKeyChange.ts"

const text = (address: Endpoint.Endpoint | undefined) => address && Endpoint.format(address)

const make = Effect.gen(function* () {
  const state = yield* AppliedState
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const transport = yield* Transport
  const { tickMillis } = yield* NodeConfig
  const { memberId: self } = yield* Opening
  const { address: own } = yield* PeerAddress
  const { newestPinOf } = yield* NodeKeyChange.make

  /** The first row that says something else than is true now, as it should be. */
  const changed = () => {
    const others = transport.connections().map(({ movedTo, peer }) => ({ id: peer, at: movedTo }))
    return [{ id: self, at: own }, ...others].flatMap(({ at: address, id }) => {
      const row = state.members.byId.get(id)
      if (row === undefined) return []
      const isThere = address === undefined || text(row.address) === text(address)
      const pin = newestPinOf(row)
      if (isThere && pin === undefined) return []
      return [{ ...row, ...(isThere ? {} : { address }), ...(pin === undefined ? {} : { pin }) }]
    })[0]
  }
  const update = Effect.suspend(() => {
    const row = changed()
    if (row === undefined) return Effect.void
    const steps = [{ action: "update", member: row.id }] as const
    return engine.changeMembership(Members.changeOf({ transition: "auto", steps }, [row]))
  })
  /** Nobody waits for it, so it does not take the last room on the disk, without which the node halts. */
  const mayPropose = () => engine.status().role === "Leader" && space.refusal() === undefined
  /** What is in the way passes by itself, and it is tried again. */
  const followed = Effect.forever(
    Effect.andThen(
      Effect.ignore(Effect.suspend(() => (mayPropose() ? update : Effect.void))),
      Effect.sleep(tickMillis)
    )
  )
  yield* Effect.forkScoped(followed)
})

export const layer = Layer.effectDiscard(make)
