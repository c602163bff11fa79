/** The runs with expiry find each planted bug. */
import { plantedSuite } from "../story/PlantedSuite.ts"
import { all } from "./PlantedExpiryBugs.ts"

plantedSuite(["expiry"], all, { seedsMax: 10 })
