/**
 * One decrypted node of the name tree (SPEC §8). A node is searched in its encoded form, without parsing.
 *
 * Shape (numbers in parentheses are sizes in bytes): `level(1) ‖ count(2)`, then `end(2)` for each entry,
 * then the data of each entry, then the names in ascending order. `end` is the offset at which the entry's
 * name ends, counted from the first name.
 *
 * A leaf (level 0) has 13 bytes of data for each name. In a branch, an entry's data is the `nodeId(6)` of a
 * child. That child holds the names from this entry's name up to the next entry's name. The first entry of a
 * branch has no lower bound, so its name is ignored.
 *
 * Nodes are immutable. Their bytes are authenticated before this module reads them.
 * Proof: `NameTree.test.ts`.
 */

/** The size of a node id, and of a row id. */
export const idBytes = 6
/** The size of the data that a leaf holds for each name. */
export const leafDataBytes = 13

const headBytes = 3
const endBytes = 2

/** A name with its data. */
export interface Entry {
  readonly name: Buffer
  readonly data: Buffer
}

/** The entries `[from, until)` of an existing node. They are copied as one block, which is faster. */
export interface Slice {
  readonly node: Buffer
  readonly from: number
  readonly until: number
}

/** The entries for a new node, in order and not encoded yet. The tree may still split or merge them. */
export type Content = Array<Entry | Slice>

export const levelOf = (node: Buffer): number => node[0]!
export const countOf = (node: Buffer): number => (node[1]! << 8) | node[2]!

const dataBytesOf = (level: number): number => (level === 0 ? leafDataBytes : idBytes)

/** Returns where the name of this entry starts, counted from the first name. */
const startOf = (node: Buffer, at: number): number =>
  at === 0 ? 0 : (node[1 + endBytes * at]! << 8) | node[2 + endBytes * at]!

/**
 * Returns the offset of the data of entry `at`. If `at` is the number of entries, returns the offset at which
 * the names begin.
 */
export const dataOffsetOf = (node: Buffer, at: number): number =>
  headBytes + endBytes * countOf(node) + dataBytesOf(levelOf(node)) * at

const namesOffsetOf = (node: Buffer): number => dataOffsetOf(node, countOf(node))

export function nameAt(node: Buffer, at: number): Buffer {
  const names = namesOffsetOf(node)
  return node.subarray(names + startOf(node, at), names + startOf(node, at + 1))
}

export const dataAt = (node: Buffer, at: number): Buffer =>
  node.subarray(dataOffsetOf(node, at), dataOffsetOf(node, at + 1))

/** Returns the id of a branch's child. */
export const childAt = (node: Buffer, at: number): number =>
  node.readUIntBE(dataOffsetOf(node, at), idBytes)

export function encodeId(id: number): Buffer {
  const bytes = Buffer.allocUnsafe(idBytes)
  bytes.writeUIntBE(id, 0, idBytes)
  return bytes
}

export const decodeId = (bytes: Buffer): number => bytes.readUIntBE(0, idBytes)

/**
 * Searches for `name`, starting at the entry `first`, and returns its position. If the name is absent,
 * returns the negative number `~position`, where `position` is the place to insert it.
 */
export function search(node: Buffer, name: Uint8Array, first = 0): number {
  const names = namesOffsetOf(node)
  let low = first
  let high = countOf(node)
  // `lowShared` is the length of the prefix that `name` shares with the entry just below the search range.
  // `highShared` is the same for the entry just above the range. Every name in the range starts with the
  // shorter of the two prefixes, so comparisons skip those bytes.
  let lowShared = 0
  let highShared = 0
  while (low < high) {
    const middle = (low + high) >>> 1
    const start = names + startOf(node, middle)
    const length = names + startOf(node, middle + 1) - start
    const end = Math.min(length, name.length)
    let at = Math.min(lowShared, highShared)
    while (at < end && node[start + at] === name[at]) at++
    const order = at < end ? node[start + at]! - name[at]! : length - name.length
    if (order === 0) return middle
    if (order < 0) {
      low = middle + 1
      lowShared = at
    } else {
      high = middle
      highShared = at
    }
  }
  return ~low
}

/** Returns the position of the child whose range of names includes `name`. */
export function childFor(branch: Buffer, name: Uint8Array): number {
  const at = search(branch, name, 1)
  return at >= 0 ? at : ~at - 1
}

/** Adds the entries `[from, until)` of `node` to `content`. */
export function addSlice(content: Content, node: Buffer, from: number, until: number): void {
  if (from < until) content.push({ node, from, until })
}

export function contentOf(node: Buffer): Content {
  const content: Content = []
  addSlice(content, node, 0, countOf(node))
  return content
}

export function entriesOf(content: Content): Array<Entry> {
  const entries: Array<Entry> = []
  for (const part of content) {
    if ("name" in part) entries.push(part)
    else {
      for (let at = part.from; at < part.until; at++) {
        entries.push({ name: nameAt(part.node, at), data: dataAt(part.node, at) })
      }
    }
  }
  return entries
}

export function entryCountOf(content: Content): number {
  let count = 0
  for (const part of content) count += "name" in part ? 1 : part.until - part.from
  return count
}

/** Returns the encoded size of an entry or a slice. */
export function partBytesOf(part: Entry | Slice): number {
  if ("name" in part) return endBytes + part.data.length + part.name.length
  const { from, node, until } = part
  const nameBytes = startOf(node, until) - startOf(node, from)
  return (endBytes + dataBytesOf(levelOf(node))) * (until - from) + nameBytes
}

/** Returns the size of a node with this content. */
export function bytesOf(content: Content): number {
  let bytes = headBytes
  for (const part of content) bytes += partBytesOf(part)
  return bytes
}

/**
 * Encodes a node. The buffer does not come from the shared `Buffer` pool, because a cached node would keep
 * the pool's whole block in memory.
 */
export function encode(level: number, content: Content): Buffer {
  const target = Buffer.allocUnsafeSlow(bytesOf(content))
  target.writeUInt8(level)
  target.writeUInt16BE(entryCountOf(content), 1)
  const names = namesOffsetOf(target)
  let at = 0
  let end = 0
  for (const part of content) {
    if ("name" in part) {
      target.set(part.data, dataOffsetOf(target, at))
      target.set(part.name, names + end)
      end += part.name.length
      target.writeUInt16BE(end, headBytes + endBytes * at++)
      continue
    }
    const { from, node, until } = part
    const source = namesOffsetOf(node)
    const shift = end - startOf(node, from)
    node.copy(target, dataOffsetOf(target, at), dataOffsetOf(node, from), dataOffsetOf(node, until))
    node.copy(target, names + end, source + startOf(node, from), source + startOf(node, until))
    for (let next = from + 1; next <= until; next++, at++) {
      end = startOf(node, next) + shift
      target[headBytes + endBytes * at] = end >>> 8
      target[headBytes + endBytes * at + 1] = end & 0xff
    }
  }
  return target
}
