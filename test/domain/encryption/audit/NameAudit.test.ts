/** SPEC §8, §18: each row of a sealed state file must have exactly one sealed name. */
import { expect, it } from "vitest"
import { NameAudit } from "../../../../src/domain/encryption/audit/NameAudit.ts"
import { keyText } from "../../../../src/domain/storage/Changes.ts"
import { SortedTable } from "../../../../src/layers/storage/MemoryTables.ts"

/** More than one page. */
const leafCount = 300

it.each([
  { when: "each row has one name", keyId: 3, valueRowCount: 300, unreadableCount: 0 },
  { when: "a row has no name", keyId: 3, valueRowCount: 301, unreadableCount: 1 },
  { when: "a name has no row", keyId: 3, valueRowCount: 299, unreadableCount: 1 },
  { when: "the names have no data key", keyId: 0, valueRowCount: 300, unreadableCount: 600 }
])(
  "the audit counts $unreadableCount unreadable names if $when",
  ({ keyId, unreadableCount, valueRowCount }) => {
    const [leases, names] = [new SortedTable(), new SortedTable()]
    // Each leaf has two names: one for a lease's row, and one for a value's row.
    const leaf = Buffer.concat([Buffer.of(0, 2), Buffer.of(1, 0, 0, 0, 0, keyId), Buffer.alloc(40)])
    for (let at = 0; at < leafCount; at++) {
      const key = keyText(Buffer.from(`${at}`))
      leases.set(key, Buffer.of(1))
      names.set(key, leaf)
    }
    const audit = new NameAudit(
      {
        get: () => Buffer.from("the record of a sealed file"),
        range: (table, range) => (table === "names" ? names : leases).range(range)
      },
      valueRowCount
    )
    while (!audit.isComplete) audit.next()
    expect(audit.count).toMatchObject({ clearCount: 0, unreadableCount })
  }
)
