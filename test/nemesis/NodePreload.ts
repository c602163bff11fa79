/**
 * Loaded into each node of the nemesis before its program (`node --import`). It holds all the differences
 * from a production node:
 *
 * - The node listens for peers on another port, because a proxy has the port that the members know.
 * - The node dials from its own loopback address.
 * - The log is compacted early, so that a node that was down needs a snapshot.
 * - The node can be held at a step of the cutover (`NodeFailpoints`), or have a planted bug.
 *
 * The settings are environment variables, so the node's child processes inherit them.
 */
import { Server, Socket } from "node:net"
import * as NodeConfigLive from "../../src/layers/node/NodeConfigLive.ts"
import * as Failpoint from "./Failpoint.ts"
import * as NodeFailpoints from "./NodeFailpoints.ts"
import * as NodePlanted from "./NodePlanted.ts"

/** `KNOWN=BOUND`: a server that asks for the first port listens on the second. */
const portMapping = process.env.SEALOG_TEST_NEMESIS_LISTEN
/** The source address of outgoing connections, by which the proxies identify this node. */
const sourceAddress = process.env.SEALOG_TEST_NEMESIS_FROM
/** `ENTRIES,TAIL`. */
const compaction = process.env.SEALOG_TEST_NEMESIS_COMPACTION
/** Set only for the planted bug `impatient-node`. */
const proposalTimeout = process.env.SEALOG_TEST_NEMESIS_PATIENCE_MILLIS
const planted = process.env.SEALOG_TEST_NEMESIS_PLANTED

if (portMapping !== undefined) {
  const [knownPort, boundPort] = portMapping.split("=").map(Number)
  const listen = Server.prototype.listen as (this: Server, ...rest: Array<unknown>) => Server
  Server.prototype.listen = function (this: Server, ...rest: Array<unknown>): Server {
    const [first, ...others] = rest
    const isAddress = typeof first === "object" && first !== null && "port" in first
    if (!isAddress || first.port !== knownPort) return listen.call(this, ...rest)
    return listen.call(this, { ...first, port: boundPort }, ...others)
  } as typeof Server.prototype.listen
}

if (sourceAddress !== undefined) {
  const connect = Socket.prototype.connect as (this: Socket, ...rest: Array<unknown>) => Socket
  Socket.prototype.connect = function (this: Socket, ...rest: Array<unknown>): Socket {
    const first: unknown = Array.isArray(rest[0]) ? rest[0][0] : rest[0]
    const isAddress = typeof first === "object" && first !== null && "port" in first
    if (isAddress) Object.assign(first, { localAddress: sourceAddress })
    return connect.call(this, ...rest)
  } as typeof Socket.prototype.connect
}

if (compaction !== undefined) {
  const [compactionEntries, compactionTailEntries] = compaction.split(",").map(Number)
  Object.assign(NodeConfigLive.defaults, { compactionEntries, compactionTailEntries })
}

if (proposalTimeout !== undefined) {
  Object.assign(NodeConfigLive.defaults, { proposalTimeoutMillis: Number(proposalTimeout) })
}

if (planted !== undefined) NodePlanted.install(planted)

const { [Failpoint.directoryVariable]: failpoints, [Failpoint.nameVariable]: name } = process.env
if (failpoints !== undefined && name !== undefined) NodeFailpoints.install(failpoints, name)
