/** The runs with expiry find each planted bug. */
import { plantedSuite } from "../operators/PlantedSuite.ts"

plantedSuite("expiry", { seedsMax: 10 })
