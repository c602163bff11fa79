/** The runs with operators find each planted fault, with a seed that does not show it otherwise. */
import { plantedSuite } from "../story/PlantedSuite.ts"
import { all, ofPurge } from "./PlantedFaults.ts"
import { themes } from "./Tasks.ts"

plantedSuite(["operators"], all, { stride: themes.length, seedsMax: 200 })
plantedSuite(["operators", "purge"], ofPurge, { seedsMax: 200 })
