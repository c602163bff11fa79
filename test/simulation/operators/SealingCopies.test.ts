/** The simulator notices a copy that seals wrongly, and a key that is retired too early (SPEC §18). */
import { plantedSuite } from "../story/PlantedSuite.ts"
import { ofCopies } from "./PlantedFaults.ts"

plantedSuite(["operators"], ofCopies, { seedsMax: 1 })
