/**
 * The list of nodes that create a cluster together, as passed to `--bootstrap`: `n1=H:P,n2=H:P,n3=H:P`
 * (SPEC §3).
 *
 * The first node is the founder. Every node must get the same list, because two different lists would create
 * two clusters. Nodes compare their lists by digest. Proof: `BootstrapList.test.ts`.
 */
import { createHash } from "node:crypto"
import * as Schema from "effect/Schema"
import * as Endpoint from "../../Endpoint.ts"
import { NodeName } from "../../Ids.ts"
import * as Limits from "../../Limits.ts"
import { BootstrapListRefused } from "./Errors.ts"

export interface Listed {
  readonly nodeName: NodeName
  /** The address at which peers reach the node. */
  readonly address: Endpoint.Endpoint
}

/** The nodes in the order of their member ids. The founder gets id 1. */
export type BootstrapList = ReadonlyArray<Listed>

const isNodeName = Schema.is(NodeName)

/** Parses a comma-separated list of `NAME=HOST:PORT`. Returns `undefined` if any item is invalid. */
export function parse(text: string): BootstrapList | undefined {
  const list = text.split(",").map((item) => parseItem(item.trim()))
  return list.every((node) => node !== undefined) ? list : undefined
}

function parseItem(text: string): Listed | undefined {
  const equals = text.indexOf("=")
  const nodeName = text.slice(0, Math.max(0, equals))
  const address = Endpoint.parse(text.slice(equals + 1))
  if (!isNodeName(nodeName) || address === undefined) return undefined
  return { nodeName, address: Endpoint.toBind(address) }
}

/** Returns why the list is invalid for creating a cluster, or `undefined` if it is valid. */
export function refusalOf(list: BootstrapList, own: NodeName): BootstrapListRefused | undefined {
  const refuse = (reason: BootstrapListRefused["reason"], subject: string) =>
    new BootstrapListRefused({ reason, subject })
  if (list.length > Limits.foundingVotersMax) return refuse("tooMany", `${list.length}`)
  const names = new Set<string>()
  const addresses = new Set<string>()
  for (const { address, nodeName } of list) {
    const text = Endpoint.format(address)
    if (address.port === 0) return refuse("portZero", nodeName)
    if (names.has(nodeName)) return refuse("nameTwice", nodeName)
    if (addresses.has(text)) return refuse("addressTwice", text)
    names.add(nodeName)
    addresses.add(text)
  }
  return names.has(own) ? undefined : refuse("ownNameMissing", own)
}

/** Returns a digest of the list as 32 hex digits. Nodes compare digests to check that their lists match. */
export function digestOf(list: BootstrapList): string {
  const text = list.map(({ address, nodeName }) => `${nodeName}=${Endpoint.format(address)}`)
  return createHash("sha256")
    .update(`sealog/bootstrap:${text.join(",")}`)
    .digest("hex")
    .slice(0, 32)
}
