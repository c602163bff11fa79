/** Damages an LMDB file at a random place that its newest commit uses. It shares no code with the product. */
import { closeSync, ftruncateSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs"
import type { SeededNumbers } from "../support/SeededNumbers.ts"

export const kinds = ["bit", "bit", "bit", "zeros", "noise", "cut"] as const
/** `value` changes a letter in plaintext values, for the control. */
export type Kind = (typeof kinds)[number] | "value"

interface Page {
  readonly number: number
  readonly what: string
  /** The half-open range of bytes that hold nothing. */
  readonly gap: readonly [from: number, until: number]
}

/** Selects one of the pages in use. The leaves of a table are in the order of their keys. */
export type Choice = (pages: ReadonlyArray<Page>) => Page

const headerBytes = 24
const meta = { pageBytes: 48, freeTree: 48, mainTree: 96, transaction: 152, end: 160 }
const rootAt = 40
const flags = { branchPage: 1, overflowNode: 1, tableNode: 2 }

export function pagesInUse(file: Buffer, pageBytes: number): ReadonlyArray<Page> {
  const numberAt = (at: number) => Number(file.readBigInt64LE(at))
  const newest = numberAt(pageBytes + meta.transaction) > numberAt(meta.transaction) ? 1 : 0
  const pages: Array<Page> = [{ number: newest, what: "header", gap: [meta.end, pageBytes] }]
  const visitOverflow = (first: number, bytes: number, table: string) => {
    for (let number = first, rest = headerBytes + bytes; rest > 0; number++, rest -= pageBytes) {
      pages.push({
        number,
        what: `overflow of ${table}`,
        gap: [Math.min(rest, pageBytes), pageBytes]
      })
    }
  }
  const visit = (number: number, table: string): void => {
    if (number < 0) return
    const start = number * pageBytes
    if (numberAt(start) !== number) throw new Error(`page ${number} of ${table} is not a page`)
    const isBranch = (file.readUInt16LE(start + 18) & flags.branchPage) !== 0
    const offsetAt = (at: number) => headerBytes + file.readUInt16LE(start + at)
    const gap = [offsetAt(20), offsetAt(22)] as const
    pages.push({ number, what: `${isBranch ? "branch" : "leaf"} of ${table}`, gap })
    for (let slot = headerBytes; slot < gap[0]; slot += 2) {
      const node = start + offsetAt(slot)
      const data = node + 8 + file.readUInt16LE(node + 6)
      const kind = file.readUInt16LE(node + 4)
      if (isBranch) visit(file.readUIntLE(node, 6), table)
      else if (kind & flags.overflowNode)
        visitOverflow(numberAt(data), file.readUInt32LE(node), table)
      else if (kind & flags.tableNode)
        visit(numberAt(data + rootAt), file.toString("latin1", node + 8, data).replace("\0", ""))
    }
  }
  visit(numberAt(newest * pageBytes + meta.freeTree + rootAt), "the free list")
  visit(numberAt(newest * pageBytes + meta.mainTree + rootAt), "the list of tables")
  return pages
}

/** No process may write to the file meanwhile. Returns a description of the damage. */
export function inflict(
  path: string,
  kind: Kind,
  { below }: SeededNumbers,
  choose: Choice = (pages) => pages[below(pages.length)]!
): string {
  const file = readFileSync(path)
  const pageBytes = file.readUInt32LE(meta.pageBytes)
  const pages = pagesInUse(file, pageBytes)
  const { gap, number, what } = choose(pages)
  const start = number * pageBytes
  const place = `page ${number} (${what})`
  const descriptor = openSync(path, "r+")
  const write = (bytes: Uint8Array, at: number) => writeSync(descriptor, bytes, 0, bytes.length, at)
  try {
    switch (kind) {
      case "value":
        write(Buffer.from(file.toString("latin1").replaceAll("value 1", "valuE 1"), "latin1"), 0)
        return "a changed letter in some values"
      case "cut":
        ftruncateSync(descriptor, start)
        return `a cut before ${place}`
      case "bit": {
        const used = below(pageBytes - (gap[1] - gap[0]))
        const [at, bit] = [used < gap[0] ? used : used + gap[1] - gap[0], below(8)]
        write(Buffer.of(file[start + at]! ^ (1 << bit)), start + at)
        return `bit ${bit} of byte ${at} in ${place}`
      }
      default:
        write(
          Buffer.alloc(pageBytes).map(() => (kind === "zeros" ? 0 : below(256))),
          start
        )
        return `${kind} over ${place}`
    }
  } finally {
    closeSync(descriptor)
  }
}

/** Edits pages. `places` count among the pages of one kind, such as `leaf of kv`. */
export function edit(
  path: string,
  what: string,
  change: (page: Buffer) => unknown,
  places: ReadonlyArray<number> = [0]
): void {
  const file = readFileSync(path)
  const pageBytes = file.readUInt32LE(meta.pageBytes)
  const pages = pagesInUse(file, pageBytes).filter((page) => page.what === what)
  for (const place of places) {
    const start = pages.at(place)!.number * pageBytes
    change(file.subarray(start, start + pageBytes))
  }
  writeFileSync(path, file)
}

/** Fills pages with zeros. */
export const zero = (path: string, what: string, ...places: ReadonlyArray<number>): void =>
  edit(path, what, (page) => page.fill(0), places)

/** Moves a page's commit id into the future. LMDB then writes to that page in its read-only map. */
export const postdate = (page: Buffer) => page.writeUInt8(0x80, 15)

/** Flips a bit in the entry of `table` in the list of tables. No process may write to the file meanwhile. */
export function inflictOnEntry(path: string, table: string, field: "name" | "root"): void {
  const file = readFileSync(path)
  const pageBytes = file.readUInt32LE(meta.pageBytes)
  const list = pagesInUse(file, pageBytes).find(
    ({ what }) => what === "leaf of the list of tables"
  )!
  const name = file.indexOf(`${table}\0`, list.number * pageBytes + list.gap[1])
  const at = field === "name" ? name + table.length - 1 : name + table.length + 1 + rootAt + 3
  const descriptor = openSync(path, "r+")
  writeSync(descriptor, Buffer.of(file[at]! ^ 1), 0, 1, at)
  closeSync(descriptor)
}
