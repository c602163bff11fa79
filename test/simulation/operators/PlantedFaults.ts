/**
 * Faults of the procedures that the runs with operators must find. A thread plants one by editing the source
 * text as it loads, so the product needs no switch. An edit that no longer applies fails the run.
 */
import * as Directed from "./Directed.ts"

export interface Edit {
  /** A path under `src`. */
  readonly file: string
  readonly from: string
  readonly to: string
}

export interface PlantedFault {
  readonly edits: ReadonlyArray<Edit>
  readonly violation: RegExp
  /** A program that reveals the fault under many schedules. Leave it out if nearly every program does. */
  readonly seed?: number
}

export const all: Readonly<Record<string, PlantedFault>> = {
  kekCheckedInMemory: {
    edits: [
      { file: "layers/encryption/keys/KeystoreLive.ts", from: "proveFromSource:", to: "unused:" }
    ],
    violation: /^restart: .* removes the KEK/,
    seed: 52
  },
  levelRisesUnreported: {
    edits: [
      {
        file: "layers/membership/LevelUpgrade.ts",
        from: "{ nodes, level: applied.members.level }",
        to: "{ nodes }"
      }
    ],
    violation: /^refusal: UpgradeToNewest/,
    seed: Directed.seedOf("upgradeStopsHalfway")
  },
  removalNotResumed: {
    edits: [
      { file: "layers/encryption/keys/SlotChange.ts", from: "exposure.isPresent()", to: "false" }
    ],
    violation: /^unfinished: a removed KEK/,
    seed: 142
  },
  fingerprintGoesBack: {
    edits: [{ file: "layers/membership/AccessAdminLive.ts", from: "keyId: storage", to: "keyId" }],
    violation: /^fingerprint/,
    seed: Directed.seedOf("lateRenewal")
  },
  connectedMemberReplaced: {
    edits: [{ file: "layers/procedures/ReplaceMember.ts", from: ", absentId: member.id", to: "" }],
    violation: /was replaced, although/,
    seed: Directed.seedOf("replaceBehindCut")
  },
  learnerNotResumed: {
    edits: [
      {
        file: "layers/membership/MemberAddition.ts",
        from: "if (mayHaveWork())",
        to: "if (false)"
      }
    ],
    violation: /^unfinished: .*stays a learner/,
    seed: 28
  },
  wantedLearnerPromoted: {
    edits: [
      {
        file: "domain/membership/members/Administration.ts",
        from: "newcomer.learner !== true &&",
        to: ""
      }
    ],
    violation: /was to stay a learner/,
    seed: 323
  },
  removalWithoutProbe: {
    edits: [
      {
        file: "layers/membership/MemberRemoval.ts",
        from: "engine.answersFromNow()",
        to: "facts().isReachable"
      }
    ],
    violation: /^success: MemberRemove/,
    seed: 168
  },
  compromisedKeysNotMarked: {
    edits: [
      {
        file: "layers/membership/MemberRemoval.ts",
        from: "isExposed: true",
        to: "isExposed: false"
      }
    ],
    violation: /^unfinished: .*removed as compromised/,
    seed: 108
  },
  statusHidesEncryption: {
    edits: [
      {
        file: "domain/replication/engine/Unfinished.ts",
        from: "...(encryption.length > 0 ? encryption : rewriteOf(facts)),",
        to: ""
      }
    ],
    violation: /^status: it passes/,
    seed: 226
  },
  scrubWithoutCatchUp: {
    edits: [
      {
        file: "layers/encryption/cleanup/ScrubLive.ts",
        from: "yield* catchUp.before",
        to: ""
      }
    ],
    violation: /^success: ScrubMember/,
    seed: Directed.seedOf("scrubBeforeRewrite")
  }
}

const inRowCopy = (from: string, to: string): Edit => ({
  file: "domain/replication/snapshot/RowCopy.ts",
  from,
  to
})
const inRetirement = (from: string, to: string): Edit => ({
  file: "layers/server/forwarding/KeyRetirementFront.ts",
  from,
  to
})

/** A copy no longer opens what it has sealed. Otherwise it would stop at its own mistake. */
export const withoutProof: Edit = inRowCopy("if (copied !== undefined &&", "if (true ||")

const seed = Directed.seedOf("rotationBeforeCopies")

export const ofCopies: Readonly<Record<string, PlantedFault>> = {
  copySkipsSealing: {
    edits: [inRowCopy("if (!isDue(table, row))", "if (true)")],
    violation: /^copy:/,
    seed
  },
  copyUsesActiveKey: {
    edits: [inRowCopy("resealing?.keyId ?? ", "")],
    violation: /^I6:/,
    seed
  },
  copySealsWrongValue: {
    edits: [
      inRowCopy("storeKey }, plaintext,", "storeKey }, Buffer.from(plaintext).reverse(),"),
      withoutProof
    ],
    violation: /^I6:/,
    seed
  },
  oldKeyRetiredAtEntry: {
    edits: [
      inRetirement(
        "const places = counted",
        "const places = keyId !== admin.status().rewrite?.keyId ? [] : counted"
      )
    ],
    violation: /^I13: .*does not open/,
    seed
  },
  rewriteKeyRetiredBeforeCopies: {
    edits: [inRetirement("rewrite?.isByCopy !== true ||", "true ||")],
    violation: /^I13: .*the rewrite's key is retired/,
    seed
  }
}

export const ofPurge: Readonly<Record<string, PlantedFault>> = {
  purgeKeepsSmallResults: {
    edits: [
      {
        file: "domain/store/session/SessionWrites.ts",
        from: "else if (cached.hasGathered)",
        to: "else if (false)"
      }
    ],
    violation: /^erasure: .* holds .*small/,
    seed: 1_000_000
  },
  purgeKeepsFloor: {
    edits: [
      {
        file: "domain/store/session/SessionWrites.ts",
        from: "floor: sequence,",
        to: "floor: session.floor,"
      }
    ],
    violation: /^erasure: a retry/,
    seed: 1_000_000
  },
  purgeKeepsNewestRevision: {
    edits: [
      {
        file: "domain/store/watch/History.ts",
        from: "if (revision > through)",
        to: "if (revision >= through)"
      }
    ],
    violation: /^erasure: .*in its watch history/,
    seed: 1_000_000
  },
  purgeKeepsLogTail: {
    edits: [
      {
        file: "domain/replication/apply/PurgeSteps.ts",
        from: "endedIndex: index",
        to: "endedIndex: 1"
      }
    ],
    violation: /^erasure: .* holds /,
    seed: 1_000_100
  },
  purgeSkipsLearner: {
    edits: [
      {
        file: "layers/server/forwarding/ClusterScrubLive.ts",
        from: "surveyOf(cluster.members)",
        to: 'surveyOf(() => cluster.members().filter(({ role }) => role === "voter"))'
      }
    ],
    violation: /^erasure: .*n[45] still has its old/,
    seed: 1_000_050
  },
  statusHidesPurge: {
    edits: [
      { file: "domain/replication/engine/Unfinished.ts", from: "...purgeOf(facts)", to: "...[]" }
    ],
    violation: /^status: it hides/,
    seed: 1_000_000
  }
}
