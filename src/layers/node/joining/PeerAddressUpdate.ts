/**
 * Proposes updates to the membership records (SPEC §15). Each update stores the new address of a member that
 * has moved, or the fingerprint (pin) of a member's new key. The only member of a single-node cluster records
 * its own address in the same way, so that other nodes can join.
 *
 * A member's address is not updated while the member still answers at the old address. If both addresses
 * answer, the node at the new address could be a clone that runs on a copy of the member's data directory.
 * Proof: `PeerAddressUpdate.test.ts`, `test/e2e/ServePeers.test.ts`, `test/e2e/MovedMember.test.ts`.
 */
import * as Effect from "effect/Effect"
import * as Layer from "effect/Layer"
import * as Endpoint from "../../../domain/Endpoint.ts"
import * as Members from "../../../domain/membership/members/Members.ts"
import { Boot } from "../../../services/node/Boot.ts"
import { NodeConfig } from "../../../services/node/NodeConfig.ts"
import { PeerAddress } from "../../../services/node/PeerAddress.ts"
import { AppliedState } from "../../../services/replication/AppliedState.ts"
import { RaftEngine } from "../../../services/replication/RaftEngine.ts"
import { Transport } from "../../../services/replication/Transport.ts"
import { FreeSpace } from "../../../services/storage/FreeSpace.ts"
import * as Periodic from "../../base/runtime/Periodic.ts"
import * as NodeKeyChange from "./NodeKeyChange.ts"

const text = (address: Endpoint.Endpoint | undefined) => address && Endpoint.format(address)

const make = Effect.gen(function* () {
  const state = yield* AppliedState
  const engine = yield* RaftEngine
  const space = yield* FreeSpace
  const transport = yield* Transport
  const { tickMillis } = yield* NodeConfig
  const { memberId: self } = yield* Boot
  const { address: own } = yield* PeerAddress
  const { newestPinOf } = yield* NodeKeyChange.make

  /** Finds the first membership record that is out of date, and returns its corrected version. */
  const nextUpdatedRow = () => {
    const others = transport.connections().map(({ movedTo, peer }) => ({ id: peer, at: movedTo }))
    return [{ id: self, at: own }, ...others].flatMap(({ at: address, id }) => {
      const row = state.members.byId.get(id)
      if (row === undefined) return []
      const isSameAddress = address === undefined || text(row.address) === text(address)
      const pin = newestPinOf(row)
      if (isSameAddress && pin === undefined) return []
      return [
        { ...row, ...(isSameAddress ? {} : { address }), ...(pin === undefined ? {} : { pin }) }
      ]
    })[0]
  }
  const update = Effect.suspend(() => {
    const row = nextUpdatedRow()
    if (row === undefined) return Effect.void
    const steps = [{ action: "update", member: row.id }] as const
    return engine.changeMembership(Members.changeOf({ transition: "auto", steps }, [row]))
  })
  /**
   * Only the leader proposes updates, and not while its disk space is low. An update is never urgent, and a
   * full disk would halt the node.
   */
  const mayPropose = () => engine.status().role === "Leader" && space.refusal() === undefined
  /** Failures are transient, so they are ignored and the update is retried on the next tick. */
  const step = Effect.ignore(Effect.suspend(() => (mayPropose() ? update : Effect.void)))
  yield* Periodic.forever("address update", Effect.andThen(step, Effect.sleep(tickMillis)))
})

export const layer = Layer.effectDiscard(make)
