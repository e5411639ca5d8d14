/** Apart from `report.ts`, so that the public types need neither the simulator's parts nor Node's types. */
export { SimulationFailure } from '../sim/failure.ts';
