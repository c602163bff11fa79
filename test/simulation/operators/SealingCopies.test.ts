/** Every copy after a rewrite seals the right values under the right key, and no key goes early (SPEC §18). */
import { plantedSuite } from "../story/PlantedSuite.ts"
import { ofCopies } from "./PlantedFaults.ts"

plantedSuite(["operators"], ofCopies, { seedsMax: 1 })
