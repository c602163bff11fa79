/**
 * Applies committed entries and returns their outcomes (SPEC §11).
 *
 * The applier owns the in-memory copy of the replicated encryption state. All other parts read that copy,
 * which changes together with the applied index. Proof: `test/domain/apply/Applier.test.ts`.
 */
import * as Context from "effect/Context"
import type { Applier as Shape } from "../../domain/apply/Applier.ts"

export class Applier extends Context.Service<Applier, Shape>()("sealog/Applier") {}
