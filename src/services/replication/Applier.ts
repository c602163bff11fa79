/**
 * Applies committed entries and returns their outcomes (SPEC §11).
 *
 * The applier owns the in-memory copy of the replicated encryption state. The applier updates that copy as
 * entries are applied. The rest of the node only reads the copy.
 * Proof: `test/domain/replication/apply/Applier.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier as Shape } from "../../domain/replication/apply/Applier.ts"

export class Applier extends Context.Service<Applier, Shape>()("sealog/Applier") {}
