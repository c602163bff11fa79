/**
 * SPEC §9: a removed member stays removed, even for a member that was down from before it joined until after
 * its removal. On that member, the other members' signatures for its key are still valid.
 */
import { createPrivateKey } from "node:crypto"
import { copyFileSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { assert, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Result from "effect/Result"
import { answered } from "../../scripts/processes/Asking.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import * as Handshake from "../../src/domain/replication/peer/Handshake.ts"
import * as PeerKeysRecord from "../../src/domain/replication/peer/PeerKeysRecord.ts"
import * as PeerDial from "../../src/layers/replication/peer/Dial.ts"
import * as PeerTls from "../../src/layers/replication/peer/Tls.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { json, sealog, stop, temporaryDirectory } from "../support/ProcessSealog.ts"

type Place = ProcessCluster.Place

interface Status {
  readonly clusterId: string
  readonly memberId: number
  readonly incarnation: string
  readonly bootCount: number
  readonly unconfirmed?: ReadonlyArray<unknown>
}

const statusOf = ({ listen }: Place) =>
  Effect.map(sealog("status", "--json", "--endpoint", listen), (result) => json(result) as Status)

/** Copies the member's key files, which are enough to greet other members in its name. */
const thiefOf = Effect.fnUntraced(function* (place: Place) {
  const stolen = yield* temporaryDirectory
  for (const name of ["NODE-KEY", "PEER-KEYS"]) {
    copyFileSync(join(place.directory, name), join(stolen, name))
  }
  const { bootCount, clusterId, incarnation, memberId } = yield* statusOf(place)
  const privateKey = createPrivateKey(readFileSync(join(stolen, "NODE-KEY")))
  const keys = PeerTls.keysOf({ privateKey })
  const record = PeerKeysRecord.decode(readFileSync(join(stolen, "PEER-KEYS")))
  const { vouchers } = Result.getOrThrow(record)
  assert.isNotEmpty(vouchers)
  const node = {
    ...{ memberId, nodeName: place.nodeName, incarnation, bootCount: bootCount + 1 },
    ...{ openingId: "cd".repeat(16), endpoint: "", address: place.peer }
  }
  /** Returns the member's answer, or `undefined` if it closes the connection. */
  const greet = (to: Place, id: number) =>
    Effect.gen(function* () {
      const peer = Endpoint.parse(to.peer)!
      const socket = yield* PeerDial.dialled(peer, keys)
      const greeting = { clusterId, groupId: 0, node, to: id, vouchers } as never
      const answer = yield* PeerDial.asked(peer, socket, {
        type: "hello",
        body: Handshake.encode(greeting)
      })
      return answer.type === "refusal"
        ? Result.getOrThrow(Handshake.decodeRefusal(answer.body)).reason
        : answer.type
    }).pipe(
      Effect.scoped,
      Effect.catchTag("PeerConnectionFailure", () => Effect.undefined)
    )
  return { greet }
})

it.live(
  "a member that was down while a node joined and was removed refuses that node's connection",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(4)
      const [one, two, three, four] = all as unknown as readonly [Place, Place, Place, Place]
      const { flags, nodes } = yield* ProcessCluster.founded([one, two, three])
      yield* ProcessCluster.put([one, two, three], "k", "1")
      const { memberId: third } = yield* statusOf(three)
      yield* stop(nodes[2]!, "SIGTERM")
      const newcomer = yield* ProcessCluster.serveAt(four, [
        ...["--join", yield* ProcessCluster.invited(one), "--peer-listen", four.peer]
      ])
      yield* ProcessCluster.put([four], "k", "2")
      const thief = yield* thiefOf(four)
      const removed = yield* sealog("member", "remove", "n4", "--endpoint", one.listen)
      assert.strictEqual(removed.code, 0, removed.stderr)
      yield* stop(newcomer, "SIGKILL")
      for (const node of nodes.slice(0, 2)) yield* stop(node, "SIGTERM")

      const returning = yield* ProcessCluster.startAt(three, flags)
      yield* returning.firstLine
      assert.strictEqual(yield* answered(thief.greet(three, third)), "notConfirmed")
      yield* returning.said(
        /node n4 \(member 4\) is refused: .*no known member has confirmed its membership/
      )
      const { unconfirmed } = yield* statusOf(three)
      assert.deepStrictEqual(unconfirmed, [{ nodeName: "n4", memberId: 4 }])
      const text = yield* sealog("status", "--endpoint", three.listen)
      assert.match(text.stdout, /n4 \(member 4\) joined while n3 was offline/)

      yield* ProcessCluster.startAt(one, flags)
      const refusedForGood = Effect.map(thief.greet(three, third), (answer) =>
        answer === "notAMember" ? answer : undefined
      )
      yield* answered(refusedForGood)
      yield* ProcessCluster.put([one, three], "k", "3")
      assert.strictEqual(yield* ProcessCluster.get(three, "k"), "3")
      assert.isUndefined((yield* statusOf(three)).unconfirmed)
    }).pipe(Effect.scoped)
)
