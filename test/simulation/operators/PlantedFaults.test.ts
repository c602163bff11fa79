/** The runs with operators find each planted fault, with a seed that does not show it otherwise. */
import { plantedSuite } from "./PlantedSuite.ts"
import { themes } from "./Tasks.ts"

plantedSuite("operators", { stride: themes.length, seedsMax: 200 })
