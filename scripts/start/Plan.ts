/** The three nodes of `npm start`: their names, directories, ports and `serve` arguments. */
import { dirname, join } from "node:path"

export interface PlanOptions {
  /** The first node's client port. All other ports are derived from it. */
  readonly port: number
  readonly directory: string
  /** Whether a new cluster begins in plaintext. Its nodes still get the KEK, for a later cutover. */
  readonly beginsInPlaintext: boolean
}

export interface PlannedNode {
  readonly name: string
  readonly directory: string
  /** `HOST:PORT` for clients, for the other nodes, and for `/metrics`. */
  readonly clients: string
  readonly peers: string
  readonly metrics: string
}

export interface Plan extends Pick<PlanOptions, "beginsInPlaintext"> {
  readonly nodes: ReadonlyArray<PlannedNode>
  /** The KEK is next to the nodes' directories, because a key must never be stored with the node's data. */
  readonly kekFile: string
}

export const portDefault = 7070
/**
 * The offsets of the peer ports and the metrics ports from the client ports. They leave 7080 to
 * `sealog http`. An existing cluster keeps the peer ports that it was founded with.
 */
const peersOffset = 5
const metricsOffset = 20
const nodeCount = 3
export const portMax = 0xffff - metricsOffset - nodeCount

export function planOf({ beginsInPlaintext, directory, port }: PlanOptions): Plan {
  const at = (offset: number) => `127.0.0.1:${port + offset}`
  const nodes = Array.from({ length: nodeCount }, (_, position) => ({
    name: `n${position + 1}`,
    directory: join(directory, `n${position + 1}`),
    clients: at(position),
    peers: at(peersOffset + position),
    metrics: at(metricsOffset + position)
  }))
  return { beginsInPlaintext, nodes, kekFile: join(directory, "kek") }
}

/**
 * Starts the web page on any free port. A `SOCKET` needs no access file, even after `access add`.
 * `--endpoint` splits at commas, so the page runs inside a directory whose path has one.
 */
export function pageOf({ kekFile, nodes }: Plan) {
  const directory = kekFile.includes(",") ? dirname(kekFile) : undefined
  const sockets = nodes.map((node) => join(directory ? node.name : node.directory, "SOCKET"))
  return { arguments: ["ui", "--endpoint", sockets.join(",")], directory }
}

/** Every node gets the same bootstrap list. A node that is already a member ignores it. */
export const serveArguments = ({ beginsInPlaintext, kekFile, nodes }: Plan, node: PlannedNode) => [
  "serve",
  ...(beginsInPlaintext ? ["--begin-in-plaintext"] : []),
  ...["--name", node.name, "--data-dir", node.directory, "--kek-file", kekFile],
  ...["--listen", node.clients, "--metrics-listen", node.metrics, "--log-format", "json"],
  ...["--bootstrap", nodes.map(({ name, peers }) => `${name}=${peers}`).join(",")]
]
