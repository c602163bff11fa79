/** Test-only bugs in the sealing of names (SPEC §8). The invariant `names` must catch each of them. */
import { NameKeys } from "../../src/domain/encryption/names/NameKeys.ts"
import { SealedWriter } from "../../src/domain/encryption/names/SealedWriter.ts"
import { StateFile } from "../../src/domain/encryption/names/StateFile.ts"
import type { StoredChange } from "../../src/domain/encryption/names/StoredRows.ts"
import type * as Planted from "./Planted.ts"
import { type Method, patched } from "./PlantedServices.ts"

type RowsFor = (this: StateFile, ...parts: Array<unknown>) => ReadonlyArray<StoredChange>
type SealNode = (this: NameKeys, id: number, node: Buffer) => Buffer
type Sweep = (this: { endsSweep: boolean }) => void

/** The nodes that each file holds back until its next write. */
const heldNodes = new WeakMap<StateFile, ReadonlyArray<StoredChange>>()

export const all: Readonly<Record<string, Planted.Bug>> = {
  /** A row is in one commit, and the node with its name is in the next. */
  nameFollowsRow: {
    ...patched<RowsFor & Method>(
      StateFile,
      "rowsFor",
      (original) =>
        function (this: StateFile, ...parts: Array<unknown>) {
          const rows = (original as RowsFor).apply(this, parts)
          // The write that seals the file stays whole, so that the file has a root.
          if (rows.some(({ table }) => table === "meta")) return rows
          const earlier = heldNodes.get(this) ?? []
          heldNodes.set(
            this,
            rows.filter(({ table }) => table === "names")
          )
          return [...earlier, ...rows.filter(({ table }) => table !== "names")]
        } as RowsFor & Method
    ),
    seed: 19
  },
  /** An arriving snapshot is staged in plaintext, although its cluster seals names. */
  stagesInPlaintext: { ...patched<Method>(StateFile, "observeCopied", () => () => {}), seed: 19 },
  /** A node has the header of an envelope, but its content is not encrypted. */
  nodesInPlaintext: {
    ...patched<SealNode & Method>(
      NameKeys,
      "sealNode",
      (original) =>
        function (this: NameKeys, id: number, node: Buffer) {
          const row = (original as SealNode).call(this, id, node)
          const tagBytes = 16
          row.set(node, row.length - tagBytes - node.length)
          return row
        } as SealNode & Method
    ),
    seed: 19
  },
  /** The private records, such as that of a rewrite, are stored in plaintext. */
  progressInPlaintext: {
    ...patched<Method>(
      NameKeys,
      "sealRecord",
      () => (_table: unknown, _key: unknown, record: Uint8Array) => Buffer.from(record)
    ),
    seed: 19
  },
  /** After a rotation, the file forgets its earlier key while nodes are still sealed under it. */
  sweepEndsAtOnce: {
    ...patched<Sweep & Method>(
      SealedWriter,
      "sweep",
      () =>
        function (this: { endsSweep: boolean }) {
          this.endsSweep = true
        } as Sweep & Method
    ),
    seed: 7
  }
}
