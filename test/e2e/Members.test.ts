/**
 * SPEC §15: an operator lists and changes the members of a real cluster on the command line, through any
 * node.
 */
import { rm } from "node:fs/promises"
import { assert, describe, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as PlainClient from "../../scripts/processes/PlainClient.ts"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import { version } from "../../src/domain/Version.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import * as Process from "../support/ProcessSealog.ts"

interface Listed {
  readonly nodeName: string
  readonly votes: boolean
  readonly isReachable: boolean
  readonly role?: string
  readonly lag?: number
  readonly softwareVersion?: string
}

const tagOf = <A, E extends { readonly _tag: string }, R>(refused: Effect.Effect<A, E, R>) =>
  Effect.map(Effect.flip(refused), ({ _tag }) => _tag)

describe("the commands `member`, `leader` and `status`", () => {
  it.live("list every member, add a node that asks to join, and explain each refusal", () =>
    Effect.gen(function* () {
      const { names, newcomer, ...cluster } = yield* ProcessCluster.start()
      const leader = yield* cluster.leader
      const follower = names.find((name) => name !== leader)!
      const at = ["--endpoint", cluster.placeOf(follower).listen]
      const sealog = (...given: ReadonlyArray<string>) => Process.sealog(...given, ...at)

      const status = Process.json(yield* sealog("status", "--json")) as {
        readonly nodeName: string
        readonly members: ReadonlyArray<Listed>
      }
      assert.strictEqual(status.nodeName, follower)
      for (const member of status.members) assert.strictEqual(member.softwareVersion, version)
      assert.deepStrictEqual(
        status.members.map(({ isReachable, nodeName, role, votes }) => [
          nodeName,
          votes,
          isReachable,
          role === "Leader"
        ]),
        names.map((name) => [name, true, true, name === leader])
      )

      const address = `${newcomer.nodeName}=${newcomer.peer}`
      const stranger = yield* sealog("member", "add", address)
      Process.assertRefused(stranger, /no node called n4 has asked to join the cluster/)
      Process.assertRefused(yield* sealog("member", "add", "n4"), /Expected NAME=HOST:PORT/)
      const last = yield* sealog("member", "remove", "n9")
      Process.assertRefused(last, /no member is called n9; the members are n1, n2, n3/)

      const joining = yield* cluster.join(newcomer)
      const client = yield* PlainClient.connect(cluster.endpoints)
      const nodeName = newcomer.nodeName as NodeName
      const peers = newcomer.peer
      const learner = yield* answered(
        client.call("MemberAdd", { nodeName, address: peers, learner: true })
      )
      assert.deepStrictEqual(learner, { id: 4 as never, role: "learner", wasAlready: false })
      yield* joining.firstLine
      assert.strictEqual(yield* tagOf(client.call("LeaderTransfer", { nodeName })), "NotAVoter")

      const added = yield* sealog("member", "add", address, "--json")
      assert.deepStrictEqual(Process.json(added), { id: 4, role: "voter", wasAlready: false })
      const again = yield* sealog("member", "add", address)
      assert.strictEqual(again.stdout, "n4 was already member 4, a voter\n")
      assert.strictEqual(yield* tagOf(client.call("MemberPromote", { nodeName })), "NotALearner")
      yield* Quiet.wait([...names.map(cluster.placeOf), newcomer])
      const listed = yield* sealog("member", "list")
      assert.match(
        listed.stdout,
        new RegExp(`^4 +n4 +voter +${newcomer.peer} +${newcomer.listen}`, "m")
      )

      const removed = yield* sealog("member", "remove", "n4")
      assert.match(removed.stdout, /^n4 \(member 4\) is removed; stop it/)
      assert.deepStrictEqual(
        (yield* client.call("MemberList")).map((member) => member.nodeName),
        names
      )
    })
  )

  it.live(
    "transfer the leadership, and let a node that lost its data directory rejoin once its old member is removed",
    () =>
      Effect.gen(function* () {
        const { names, ...cluster } = yield* ProcessCluster.start()
        const leader = yield* cluster.leader
        const [follower, third] = names.filter((name) => name !== leader) as [NodeName, NodeName]
        const client = yield* PlainClient.connect(
          names
            .filter((name) => name !== third)
            .map((name) => cluster.endpoints[names.indexOf(name)]!)
        )
        yield* client.put("k", "v")
        const at = ["--endpoint", cluster.placeOf(leader).listen]
        const transferred = yield* Process.sealog("leader", "transfer", follower, ...at)
        assert.match(transferred.stdout, new RegExp(`^${follower} \\(member \\d\\) leads now`))
        assert.strictEqual(yield* cluster.leader, follower)

        yield* cluster.end(third, "SIGKILL")
        const down = yield* Process.sealog("status", ...at)
        assert.match(down.stdout, new RegExp(`^\\d +${third} +voter +no answer`, "m"))
        // The leader counts the member until it notices that the member is disconnected.
        yield* answered(
          Effect.map(client.call("MemberList"), (members) =>
            members.find(({ isConnected, nodeName }) => nodeName === third && !isConnected)
          )
        )
        assert.strictEqual(
          yield* tagOf(client.call("MemberRemove", { nodeName: leader })),
          "QuorumWouldBeLost"
        )

        const place = cluster.placeOf(third)
        yield* Effect.promise(() => rm(place.directory, { recursive: true }))
        const wiped = yield* (yield* cluster.join(place)).end
        assert.strictEqual(wiped.code, 1)
        assert.match(wiped.stderr, /^sealog: .*run `sealog member replace NAME`/m)
        const newcomer = { nodeName: third, address: place.peer, learner: false }
        const refusal = yield* Effect.flip(client.call("MemberAdd", newcomer))
        assert.strictEqual(refusal._tag, "MemberNameTaken")
        assert.include(refusal.message, "was it wiped?")

        yield* client.call("MemberRemove", { nodeName: third })
        const back = yield* cluster.join(place)
        const added = yield* answered(client.call("MemberAdd", newcomer))
        assert.deepStrictEqual(added, { id: 4 as never, role: "voter", wasAlready: false })
        yield* back.firstLine
        const node = yield* PlainClient.connect(cluster.endpoints[names.indexOf(third)]!)
        const entry = yield* node.get("k")
        assert.strictEqual(Buffer.from(entry!.value).toString(), "v")
      })
  )
})
