/** SPEC §18: whatever is left is told to people, each thing once, and who did not answer. */
import { describe, expect, it } from "vitest"
import * as FileHistory from "../../../../src/domain/encryption/audit/FileHistory.ts"
import type { MemberAudit } from "../../../../src/domain/encryption/audit/MemberAudit.ts"
import type { KeyId, LogIndex } from "../../../../src/domain/Ids.ts"
import type { AuditedMember, ClusterAudit } from "../../../../src/domain/server/api/AuditApi.ts"
import * as Audit from "../../../../src/layers/command/encryption/Audit.ts"
import * as AuditTable from "../../../../src/layers/command/encryption/AuditTable.ts"
import { isClean, notesOf, reasonsOf } from "../../../../src/layers/procedures/EncryptionAudit.ts"

const none = { clearCount: 0, unreadableCount: 0, sealed: [] }
const clean = {
  appliedIndex: 40,
  storageEnvelopeIndex: 10,
  cutoverIndex: 12,
  entries: { ...none, sealed: [{ keyId: 7 as KeyId, count: 3 }] },
  values: none,
  results: none,
  sealsNames: true,
  remains: []
} as unknown as MemberAudit

const member = (nodeName: string, found: Partial<MemberAudit> = {}) =>
  ({ nodeName, role: "voter", audit: { ...clean, ...found } }) as AuditedMember

const clusterOf = (...members: ReadonlyArray<AuditedMember>) =>
  ({ clusterId: "c", isConfirmed: true, members }) as unknown as ClusterAudit

const told = (cluster: ClusterAudit) => AuditTable.textOf(cluster, isClean(cluster))
const linesOf = (cluster: ClusterAudit) =>
  told(cluster)
    .split("\n")
    .map((line) => line.replace(/ {2,}/g, " | "))

describe("the report of `sealog encryption audit`", () => {
  it("says that no plaintext is left if every member is clean, and lists what the audit does not cover", () => {
    const cluster = clusterOf(member("n1"), member("n2"))
    expect(isClean(cluster)).toBe(true)
    const lines = linesOf(cluster)
    expect(lines).toContain("plaintext log entries | 0 | 0")
    expect(lines).toContain("free pages of the log file | clean | clean")
    expect(lines).toContain("log entries under key 7 | 3 | 3")
    expect(lines).toContain("no plaintext is left on any member")
    expect(told(cluster)).toMatch(
      /never encrypted: the number of keys.*\nnot covered by the audit: backups/
    )
  })

  it("counts plaintext key names as a problem at every level", () => {
    const names = { ...none, clearCount: 5 }
    expect(isClean(clusterOf(member("n1", { names, sealsNames: false })))).toBe(false)
    const raised = clusterOf(member("n1", { names, sealsNames: true }))
    expect(isClean(raised)).toBe(false)
    expect(told(raised)).toContain(
      "n1: the names of keys are still plaintext; run `encryption enable`"
    )
    const sealed = member("n1", { names: none, sealsNames: true })
    expect(linesOf(clusterOf(sealed)).at(-1)).toBe("no plaintext is left on any member")
    const lagging = clusterOf(sealed, member("n2", { names, sealsNames: false }))
    expect(isClean(lagging)).toBe(false)
    expect(
      isClean(clusterOf(sealed, member("n2", { sealsNames: undefined }))),
      "n2 reports no level"
    ).toBe(false)
    expect(told(lagging)).toContain(
      "n2: the member has not reached a level that encrypts the names"
    )
  })

  it("counts a plaintext NODE-KEY file as a problem at every level", () => {
    const withKey = (nodeKey: NonNullable<MemberAudit["nodeKey"]>) =>
      clusterOf(member("n1", { nodeKey }))
    const early = withKey({ isSealed: false, isSealable: false })
    const late = withKey({ isSealed: false, isSealable: true })
    const sealed = withKey({ isSealed: true, isSealable: true })
    expect([early, late, sealed].map(isClean)).toEqual([false, false, true])
    expect(told(early)).toContain("n1: the private key in NODE-KEY is plaintext, because")
    expect(told(late)).toContain("n1: the private key in NODE-KEY is still plaintext")
    expect(told(sealed)).not.toContain("NODE-KEY")
    const unreadable = withKey({ isSealed: false, isSealable: true, isUnreadable: true })
    expect(isClean(unreadable)).toBe(false)
    expect(told(unreadable)).toContain("n1: NODE-KEY is missing or cannot be read")
  })

  it("prints each problem once, with the names of the members that have it", () => {
    const clearCount = 2
    const lines = linesOf(
      clusterOf(
        member("n1", { values: { ...none, clearCount }, stateMayKeep: "holdsClear" }),
        member("n2", { values: { ...none, clearCount, unreadableCount: 1 } }),
        member("n3", {
          remains: [
            { path: "state/4", kind: "otherState" },
            { path: "a\nb", kind: "unknown" }
          ]
        })
      )
    )
    expect(lines).toContain("plaintext values | 2 | 2, 1 damaged | 0")
    expect(
      lines.filter((line) => /^n1, n2: .*up to index 10 are still plaintext/.test(line))
    ).toHaveLength(1)
    expect(lines.some((line) => /^n2: some data .* is damaged/.test(line))).toBe(true)
    expect(lines.some((line) => /^n3: state\/4 is an unused copy of the state/.test(line))).toBe(
      true
    )
    expect(lines).toContain(
      'n3: "a\\nb" does not belong to the node; move it out of the data directory'
    )
    expect(lines.at(-1)).toBe("not everything is proven to be encrypted")
  })

  it.each([
    [
      "a member that did not answer",
      clusterOf(member("n1"), silent("n2")),
      /^n2: not audited, .*gone/m
    ],
    [
      "a member list that no leader has confirmed",
      { ...clusterOf(member("n1")), isConfirmed: false },
      /no leader has/
    ],
    ["an empty member list", clusterOf(), /not everything/]
  ] as const)(
    "does not declare the cluster free of plaintext if the audit is incomplete: %s",
    (_, cluster, sentence) => {
      expect(isClean(cluster)).toBe(false)
      expect(told(cluster)).toMatch(sentence)
    }
  )

  const some = { ...none, clearCount: 1 }
  const never = { storageEnvelopeIndex: 0 as LogIndex, cutoverIndex: 0 as LogIndex }
  const nodeKey = { isSealed: false, isSealable: true }

  it.each<readonly [string, Partial<MemberAudit>]>([
    ["log entries are plaintext, because", { ...never, entries: some }],
    ["log entries up to the cutover at index 12", { entries: some }],
    ["values are plaintext, and so are", { ...never, values: some }],
    ["the names of keys are plaintext, because", { ...never, names: some, sealsNames: true }],
    ["the private key in NODE-KEY is plaintext, because", { ...never, nodeKey }],
    [
      "the snapshot in the database is not encrypted",
      { database: { snapshot: "plaintext", leftoverPieceCount: 0 } }
    ],
    [
      "the snapshot in the database is older",
      { database: { snapshot: "outdated", leftoverPieceCount: 0 } }
    ],
    ["the database has the rows of an unfinished move", { begunMove: "unfinished" }],
    ["a move of the log has begun", { begunMove: "unanswered" }]
  ])("gives the one reason that fits: %s", (reason, found) => {
    expect(reasonsOf(clusterOf(member("n1", found)))).toEqual([
      expect.stringContaining(`n1: ${reason}`)
    ])
  })

  it("does not say that a silent member lags behind", () => {
    const cluster = clusterOf(member("n1", { sealsNames: true }), silent("n2"))
    expect(reasonsOf(cluster)).toEqual([expect.stringContaining("n2: not audited")])
  })

  it("lists what stays plaintext by design, and the database's copies if there is a database", () => {
    const notes = (found: Partial<MemberAudit>) => notesOf(clusterOf(member("n1", found)))
    expect(notes({ sealsNames: false }).clearByDesign).not.toMatch(/key names|NODE-KEY/)
    const database = { snapshot: "sealed", leftoverPieceCount: 0 } as const
    for (const found of [{ database }, { begunMove: "abandoned" }] as const) {
      expect(notes(found).outOfReach).toContain("write-ahead log")
    }
  })

  it.each(FileHistory.reasons)(
    "explains why a log or state file might still hold old plaintext: %s",
    (reason) => {
      for (const found of [{ logMayKeep: reason }, { stateMayKeep: reason }]) {
        const cluster = clusterOf(member("n1", found))
        expect(isClean(cluster)).toBe(false)
        expect(told(cluster)).toMatch(/^n1: the (log|state) file might hold old plaintext: \w+/m)
      }
      const textOf = (logMayKeep: typeof reason) => told(clusterOf(member("n1", { logMayKeep })))
      expect(FileHistory.reasons.filter((each) => textOf(each) === textOf(reason))).toEqual([
        reason
      ])
    }
  )
})

function silent(nodeName: string) {
  const unanswered = { reason: "ConnectionLost", message: "gone" }
  return { nodeName, role: "voter", unanswered } as AuditedMember
}

it("the audit's JSON calls a member clean only if the member has answered and has no plaintext", () => {
  const cluster = clusterOf(
    member("n1", { atMillis: 0 }),
    member("n2", { atMillis: 0, values: { ...none, clearCount: 1 } }),
    { nodeName: "n3", role: "voter" } as AuditedMember
  )
  expect(Audit.answerOf(cluster).json).toMatchObject({
    isClean: false,
    members: [{ isClean: true }, { isClean: false }, { isClean: false }]
  })
})
