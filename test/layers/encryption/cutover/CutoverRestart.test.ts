/** SPEC §10: a node that restarts finds a cutover marker that is in its log, but is not applied yet. */
import { expect, it } from "@effect/vitest"
import * as Effect from "effect/Effect"
import { start } from "../../../support/Fibers.ts"
import { elected, inTime, until } from "../../../support/FrontedCluster.ts"
import { cutOver, enableStorage, entriesOf, put } from "../../../support/NodeCalls.ts"
import { isMarker } from "../../../support/StagedNode.ts"

it.effect.each(["stop", "crash"] as const)(
  "a restarted follower detects an unapplied cutover marker that is the last entry of its log, after a %s",
  (end) =>
    Effect.gen(function* () {
      const fronted = yield* elected()
      const { at, cluster, leader } = fronted
      const [follower] = fronted.followers
      // This value is larger than one batch of the scan.
      yield* inTime(at(leader, Effect.andThen(enableStorage, put("a", "v".repeat(100_000)))))
      cluster.network.fate = ({ _tag }) => (_tag === "AppendResponse" ? [] : [0])
      yield* start(Effect.ignore(at(leader, cutOver)))
      yield* until(() => cluster.engine(follower).markerCounts())

      cluster.network.fate = () => []
      yield* inTime(Effect.andThen(fronted[end](follower), cluster.start(follower)))
      expect(isMarker((yield* cluster.on(follower, entriesOf)).at(-1)!)).toBe(true)
      expect(cluster.applier(follower).sidecar.raftEnvelopeCutoverIndex).toBe(0)
      expect(cluster.engine(follower).markerCounts()).toBe(true)
    })
)
