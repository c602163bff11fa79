/**
 * SPEC §9: once members have pins, a node rejects every peer without a known pin, on loopback too.
 * Otherwise any local user who knows the cluster id could lead the cluster and become its administrator.
 */
import { randomBytes } from "node:crypto"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { Pin } from "../../src/domain/Ids.ts"
import * as AccessCommand from "../../src/domain/membership/grants/AccessCommand.ts"
import * as ProposalEnvelope from "../../src/domain/replication/log/ProposalEnvelope.ts"
import * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as NodeKey from "../../src/domain/replication/peer/NodeKey.ts"
import * as PeerMessages from "../../src/domain/replication/peer/PeerMessages.ts"
import * as PeerDial from "../../src/layers/replication/peer/Dial.ts"
import * as PeerTls from "../../src/layers/replication/peer/Tls.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog } from "../support/ProcessSealog.ts"

interface Status {
  readonly clusterId: string
  readonly term: number
  readonly lastIndex: number
}

interface Target {
  readonly place: ProcessCluster.Place
  readonly memberId: number
  readonly status: Status
}

const privateKey = NodeKey.ofSeed(randomBytes(NodeKey.seedBytes))
const stranger = { privateKey, pin: NodeKey.pinOf(privateKey) }

const greeting = ({ memberId, status }: Target): Buffer =>
  Handshake.encode({
    clusterId: status.clusterId as never,
    groupId: 0 as never,
    to: memberId as never,
    node: {
      memberId: 99 as never,
      nodeName: "stranger" as never,
      incarnation: randomBytes(16).toString("hex") as never,
      bootCount: 1,
      openingId: randomBytes(16).toString("hex") as never,
      endpoint: "",
      address: "127.0.0.1:9"
    }
  })

/**
 * Builds an append from a leader of a later term, with a committed entry that makes the stranger an admin.
 */
const appendOf = ({ memberId, status }: Target): Buffer => {
  const [term, index] = [(status.term + 1_000) as never, (status.lastIndex + 1) as never]
  const grant = { name: "stranger", role: "admin", prefix: new Uint8Array() } as const
  const body = AccessCommand.encode({
    _tag: "GrantAccess",
    grant: { ...grant, pin: stranger.pin as Pin }
  })
  const data = ProposalEnvelope.encode({ proposalId: 1n as never, body })
  return PeerMessages.encode([
    {
      ...{ _tag: "Append", from: 99 as never, to: memberId as never, term, commit: index },
      previous: { term: status.term as never, index: status.lastIndex as never },
      entries: [{ term, index, kind: "normal", data }]
    }
  ])
}

/** Returns the member's answer to the stranger's greeting. If welcomed, the stranger acts as the leader. */
const answerTo = (target: Target, keys?: PeerTls.Keys) =>
  Effect.gen(function* () {
    const address = Endpoint.parse(target.place.peer)!
    const socket = yield* PeerDial.dialled(address, keys)
    const first = { type: "hello", body: greeting(target) } as const
    const answer = yield* PeerDial.asked(address, socket, first)
    if (answer.type === "welcome") socket.send("messages", appendOf(target))
    const refusal = answer.type === "refusal" ? Handshake.decodeRefusal(answer.body) : undefined
    return refusal === undefined ? answer.type : Result.getOrThrow(refusal).reason
  }).pipe(Effect.scoped)

it.live(
  "every member of a loopback cluster refuses a peer that knows the cluster id but that no member has vouched for",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(3)
      yield* ProcessCluster.bootstrap(all)
      const operator = ["--endpoint", join(all[0]!.directory, "SOCKET")]
      const finished = yield* sealog("upgrade", "finish", ...operator)
      assert.strictEqual(finished.code, 0, finished.stderr)
      yield* ProcessCluster.put(all, "k", "before")
      const status = json(yield* sealog("status", "--json", ...operator)) as Status
      const keys = PeerTls.keysOf(stranger)
      for (const [at, place] of all.entries()) {
        const target = { place, memberId: at + 1, status }
        assert.strictEqual(yield* answerTo(target), "notVouched", `${place.nodeName}, plaintext`)
        assert.strictEqual(yield* answerTo(target, keys), "notVouched", `${place.nodeName}, TLS`)
        const old = { ...keys, ALPNProtocols: ["sealog-peer/1"] }
        assert.include((yield* Effect.flip(answerTo(target, old))).message, "no connection with")
      }
      yield* ProcessCluster.put(all, "k", "after")
      const access = yield* sealog("access", "list", ...operator)
      assert.strictEqual(access.code, 0, access.stderr)
      assert.notMatch(access.stdout, /stranger/)
    }).pipe(Effect.scoped)
)
