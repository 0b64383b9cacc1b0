/** Multipart uploads, with the processes and faults of the scenario `pieces`. */
import { piecesScenario } from '../pieces/scenario.ts';
import { BUGS } from './bugs.ts';
import { MultipartSimulation } from './simulation.ts';

export const MULTIPART = piecesScenario('multipart', BUGS, MultipartSimulation);
