/**
 * A cluster of real processes, with an operator's actions: stop nodes, restart them at the same addresses,
 * and join new nodes. Every wait depends on the nodes' responses, never on time alone.
 */
import * as Effect from "effect/Effect"
import { answered } from "../../scripts/processes/Asking.ts"
import * as NodeProcess from "../../scripts/processes/NodeProcess.ts"
import type { NodeStatus } from "../../src/domain/api/AdminApi.ts"
import * as Endpoint from "../../src/domain/Endpoint.ts"
import type { NodeName } from "../../src/domain/Ids.ts"
import * as RpcClientSocket from "../../src/layers/client/RpcClientSocket.ts"
import * as ProcessCluster from "./ProcessCluster.ts"

const endpointOf = ({ listen }: ProcessCluster.Place): Endpoint.Endpoint => Endpoint.parse(listen)!

const askStatus = (place: ProcessCluster.Place): Effect.Effect<NodeStatus, unknown> =>
  Effect.scoped(
    Effect.flatMap(RpcClientSocket.connect(endpointOf(place)), (client) =>
      Effect.timeout(client.status, 2_000)
    )
  )

/** Waits until this node is connected to `count` other nodes. */
const reachesOthers = (place: ProcessCluster.Place, count: number) =>
  answered(
    Effect.scoped(
      Effect.gen(function* () {
        const { statusSurvey } = yield* RpcClientSocket.connect(endpointOf(place))
        const others = yield* Effect.timeout(statusSurvey, 2_000)
        return others.length === count ? true : undefined
      })
    )
  )

/** Starts three voters and reserves a place for a fourth node, `newcomer`. */
export const start = Effect.fnUntraced(function* (
  options: {
    readonly kekFile?: string
    readonly program?: string
    readonly launch?: NodeProcess.Launch
  } = {}
) {
  const all = yield* ProcessCluster.places(4)
  const [founders, newcomer] = [all.slice(0, 3), all[3]!]
  const nodes = new Map<string, ProcessCluster.ClusterNode>()
  const kek = options.kekFile === undefined ? [] : ["--kek-file", options.kekFile]
  const bootstrap = [...ProcessCluster.bootstrapFlags(founders), ...kek]
  const startNode = (place: ProcessCluster.Place, program = options.program) =>
    Effect.map(ProcessCluster.serveAt(place, bootstrap, { ...options.launch, program }), (node) => {
      nodes.set(place.nodeName, node)
      return node
    })
  yield* Effect.forEach(founders, (place) => startNode(place), { concurrency: "unbounded" })
  // The earliest releases do not support the status survey.
  if (options.program === undefined) {
    yield* Effect.forEach(founders, (place) => reachesOthers(place, founders.length - 1), {
      concurrency: "unbounded"
    })
  }
  const placeOf = (name: string) => all.find(({ nodeName }) => nodeName === name)!

  return {
    newcomer,
    placeOf,
    names: founders.map(({ nodeName }) => nodeName as NodeName),
    /** The founders' endpoints, sorted by node name. */
    endpoints: founders.map(endpointOf),
    /** Waits until a majority of the running nodes agree on a leader, and returns its name. */
    leader: answered(
      Effect.gen(function* () {
        const places = [...nodes.keys()].map(placeOf)
        const statuses = yield* Effect.forEach(places, askStatus, { concurrency: "unbounded" })
        const leaderStatus = statuses.find(({ role }) => role === "Leader")
        const followers = statuses.filter(({ leader }) => leader === leaderStatus?.memberId)
        return 2 * followers.length > statuses.length ? leaderStatus?.nodeName : undefined
      })
    ),
    /** Starts a node that asks to join. It prints its ready line once it is admitted. */
    join: (
      { directory, listen, nodeName, peer }: ProcessCluster.Place,
      member: string = founders[0]!.nodeName
    ) =>
      NodeProcess.start(
        NodeProcess.serveArguments({
          directory,
          nodeName,
          listen,
          flags: ["--join", placeOf(member).peer, "--peer-listen", peer, ...kek]
        })
      ),
    /** `program` selects the release to run. The default is the release that the cluster started with. */
    restart: (name: string, program?: string) => startNode(placeOf(name), program),
    /** Waits until the node has logged a line that matches. */
    said: (name: string, pattern: RegExp) => Effect.suspend(() => nodes.get(name)!.said(pattern)),
    /** Starts the node with only these flags and does not wait, since it may be rejected or exit. */
    attempt: (name: string, flags: ReadonlyArray<string>, program?: string) =>
      ProcessCluster.startAt(placeOf(name), flags, { program }),
    signal: (name: string, signal: NodeJS.Signals) => nodes.get(name)!.kill(signal),
    end: (name: string, signal: NodeJS.Signals) =>
      Effect.suspend(() => {
        const node = nodes.get(name)!
        nodes.delete(name)
        node.kill(signal)
        return node.end
      })
  }
})
