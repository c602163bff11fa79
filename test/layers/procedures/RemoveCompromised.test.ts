/** `RemoveCompromised`, with a client whose node is the one that is removed. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { NodeName } from "../../../src/domain/Ids.ts"
import { NotLeader } from "../../../src/domain/replication/engine/Errors.ts"
import * as Procedure from "../../../src/layers/procedures/Procedure.ts"
import * as RemoveCompromised from "../../../src/layers/procedures/RemoveCompromised.ts"
import { answering } from "../../support/Answering.ts"

it.live(
  "removing a compromised member rotates the raft and storage data keys, and retries a rotation that fails with NotLeader",
  () =>
    Effect.gen(function* () {
      const requests: Array<string> = []
      const client = answering({
        MemberRemove: Effect.succeed({ id: 3 }),
        RotateDek: ({ purpose }) =>
          Effect.suspend(() =>
            requests.push(purpose) === 1
              ? Effect.fail(new NotLeader({ leader: undefined }))
              : Effect.succeed({ keyId: 7 })
          ),
        AccessRenewKey: Effect.succeed({ fingerprint: "fingerprint" }),
        AccessList: Effect.succeed([])
      })
      const result = yield* Procedure.run(RemoveCompromised.make(client, NodeName.make("n3")))
      expect(result).toEqual({ id: 3, fingerprint: "fingerprint", clients: [] })
      expect(requests).toEqual(["raft", "raft", "storage"])
    })
)
