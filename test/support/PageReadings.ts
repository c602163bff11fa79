/** Made-up states for the page of `sealog ui`. The default is a healthy cluster of three. */
import * as Effect from "effect/Effect"
import type { ClusterView, KeyView, NodeView } from "../../src/layers/http/ClusterView.ts"
import type { Reading, Watch } from "../../src/layers/http/ClusterWatch.ts"
import * as UiState from "../../src/layers/http/UiState.ts"
import { type Answers, answering } from "./Answering.ts"

export const keyOf = (id: number, isActive = true) =>
  ({
    ...{ id, isActive, ageEntries: 10 * id, members: "3 of 3" },
    purpose: id % 2 === 0 ? "raft" : "storage"
  }) as KeyView

export const member = (name: string, more: Partial<NodeView> = {}): NodeView => ({
  ...{ name, votes: true, isReachable: true, role: "Follower", term: 2, lag: 0, phase: 2 },
  ...{ freeBytes: 2 ** 40, keyCount: 12_345 },
  ...more
})

export const viewOf = (more: Partial<ClusterView> = {}): ClusterView => ({
  ...{ clusterId: "c", phase: 2, cutover: undefined, attention: [], completedSteps: [] },
  ...{ hasOldInClear: false, areNamesSealed: undefined },
  ...{ isUnfinished: false, isRewriting: false },
  nodes: [member("n1", { role: "Leader" }), member("n2"), member("n3")],
  keys: [keyOf(1), keyOf(2)],
  ...more
})

export const readingOf = (more: Partial<ClusterView> = {}): Reading => ({
  ...UiState.of({ view: viewOf(more), mayAdminister: true }),
  ...{ nowMillis: 0, answeredAtMillis: 0, mayRead: true },
  samples: [{ atMillis: 0, writes: 1, readMillis: 1 }]
})

export const watchOf = (read: () => Reading, answers: Answers = {}): Watch => ({
  read: () => Effect.sync(read),
  act: (_, action) => action(answering(answers), () => Effect.void)
})
