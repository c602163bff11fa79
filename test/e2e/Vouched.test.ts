/**
 * SPEC §9: two members that have never been connected keep the cluster running after all members that knew
 * both are gone. An operator must first accept the newer member at the older one, because no member can say
 * whether the newer one was removed.
 */
import { readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { assert, expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import * as Quiet from "../../scripts/processes/Quiet.ts"
import * as PeerKeysFile from "../../src/layers/storage/PeerKeysFile.ts"
import * as ProcessCluster from "../support/ProcessCluster.ts"
import { assertRefused, sealog, stop } from "../support/ProcessSealog.ts"

type Place = ProcessCluster.Place

it.live(
  "a member that was down refuses a node that joined meanwhile and that no member confirms, until the operator runs `member accept`",
  () =>
    Effect.gen(function* () {
      const all = yield* ProcessCluster.places(4)
      const [one, two, three, four] = all as ReadonlyArray<Place> as [Place, Place, Place, Place]
      const { nodes } = yield* ProcessCluster.founded([one, two, three])
      yield* ProcessCluster.put([one], "a", "1")
      yield* stop(nodes[2]!, "SIGTERM")

      const invitation = yield* ProcessCluster.invited(two)
      const newer = yield* ProcessCluster.serveAt(four, [
        ...["--join", invitation],
        ...["--peer-listen", four.peer]
      ])
      yield* Quiet.wait([one, two, four])
      const removed = yield* sealog("member", "remove", "n1", "--endpoint", two.listen)
      assert.strictEqual(removed.code, 0, removed.stderr)
      yield* ProcessCluster.put([two, four], "b", "2")
      for (const node of [nodes[0]!, nodes[1]!]) yield* stop(node, "SIGKILL")

      // Start n4 without its peer keys file, so that it cannot show who signed for its key.
      const file = join(four.directory, PeerKeysFile.fileName)
      const peerKeysBytes = readFileSync(file)
      yield* stop(newer, "SIGTERM")
      rmSync(file)
      const unknown = yield* ProcessCluster.startAt(four)
      const old = yield* ProcessCluster.startAt(three)
      yield* old.said(/no member known to the refusing node has vouched for its key/)
      yield* stop(unknown, "SIGKILL")

      writeFileSync(file, peerKeysBytes)
      yield* ProcessCluster.startAt(four)
      yield* old.said(/member 4\) is refused: .*sealog member accept/)
      const accept = (endpoint: string) => sealog("member", "accept", "n4", "--endpoint", endpoint)
      assertRefused(yield* accept(three.listen), /only the operator of this node.*SOCKET/)
      const accepted = yield* accept(join(three.directory, "SOCKET"))
      assert.strictEqual(accepted.stdout, "this node accepts n4 (member 4) from now on\n")
      // The acceptance survives a restart.
      yield* stop(old, "SIGKILL")
      yield* ProcessCluster.startAt(three)
      yield* ProcessCluster.put([three, four], "c", "3")
      expect(yield* ProcessCluster.get(three, "b")).toBe("2")
    }).pipe(Effect.scoped)
)
