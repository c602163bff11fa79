/**
 * The part of the crash probe that checks the layout of each LMDB page in use (SPEC §26).
 *
 * Some fields of a page matter only to a writer. For example, LMDB takes a page with a commit id from the
 * future for one that it has already copied, and writes into its read-only map. The probe's own write cannot
 * find all such pages: it leaves out most of a large table, and only a commit changes the free list.
 * Proof: `test/layers/storage/CrashProbe.test.ts`.
 */

/**
 * Defines `hasMalformedPage` for a program of `LmdbChild`. Call it inside a write transaction, so that no
 * commit replaces a page meanwhile. A page's offsets count from the end of its header.
 */
export const program: string = `
function hasMalformedPage() {
  const meta = { pageBytesAt: 48, freeRootAt: 88, mainRootAt: 136, commitAt: 152, bytes: 160 }
  const page = { commitAt: 8, kindAt: 18, gapFromAt: 20, gapUntilAt: 22, headerBytes: 24 }
  const node = { kindAt: 4, keyBytesAt: 6, headerBytes: 8, childBytes: 6, overflowBytes: 24, rootBytes: 8 }
  const [branchPage, leafPage, overflowPage] = [1, 2, 4]
  const [overflowNode, tableNode, noPage] = [1, 2, -1]

  const file = fs.openSync(path + "/data.mdb", "r")
  const read = (into, at) => into.fill(0, fs.readSync(file, into, 0, into.length, at))
  const numberIn = (bytes, at) => Number(bytes.readBigInt64LE(at))
  const commitOf = (header) => header.readBigUInt64LE(meta.commitAt)
  const first = read(Buffer.alloc(meta.bytes), 0)
  const bytes = Buffer.alloc(first.readUInt32LE(meta.pageBytesAt))
  const second = read(Buffer.alloc(meta.bytes), bytes.length)
  const header = commitOf(second) > commitOf(first) ? second : first
  const offsetAt = (at) => page.headerBytes + bytes.readUInt16LE(at)
  const pending = [numberIn(header, meta.freeRootAt), numberIn(header, meta.mainRootAt)]

  // Returns the node's size, or Infinity if the node does not lie within the page.
  function visitNode(at, isInBranch) {
    if (at + node.headerBytes > bytes.length) return Infinity
    const kind = bytes[at + node.kindAt]
    const dataAt = at + node.headerBytes + bytes.readUInt16LE(at + node.keyBytesAt)
    const dataBytes = kind & overflowNode ? node.overflowBytes : bytes.readUInt32LE(at)
    const end = isInBranch ? dataAt : dataAt + dataBytes
    if (at < offsetAt(page.gapUntilAt) || end > bytes.length) return Infinity
    if (isInBranch) pending.push(bytes.readUIntLE(at, node.childBytes))
    else if (kind & overflowNode) pending.push(numberIn(bytes, dataAt))
    else if (kind & tableNode) pending.push(numberIn(bytes, end - node.rootBytes))
    return end + (end % 2) - at
  }

  function visitPage(number) {
    if (number < 0 || !Number.isSafeInteger(number * bytes.length)) return false
    read(bytes, number * bytes.length)
    if (numberIn(bytes, 0) !== number) return false
    if (bytes.readBigUInt64LE(page.commitAt) > commitOf(header)) return false
    const kind = bytes[page.kindAt]
    if (kind !== branchPage && kind !== leafPage) return kind === overflowPage
    const [gapFrom, gapUntil] = [offsetAt(page.gapFromAt), offsetAt(page.gapUntilAt)]
    if (gapFrom > gapUntil || gapUntil > bytes.length) return false
    // LMDB leaves no room between the nodes, apart from padding to an even size.
    let nodeBytes = 0
    for (let slot = page.headerBytes; slot < gapFrom; slot += 2)
      nodeBytes += visitNode(offsetAt(slot), kind === branchPage)
    return gapUntil + nodeBytes === bytes.length
  }

  // A page has one parent, so a second visit shows damage. That also ends a cycle.
  const visited = new Set()
  while (pending.length > 0) {
    const number = pending.pop()
    if (number === noPage) continue
    if (visited.has(number) || !visitPage(number)) return true
    visited.add(number)
  }
  return false
}
`
