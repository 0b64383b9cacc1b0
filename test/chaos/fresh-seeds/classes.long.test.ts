/** The classes scenario from a random base seed, and the states that it must reach. */
import { CLASSES } from '../../../chaos/sim/classes/scenario.ts';
import { itReaches, itRunsFreshSeeds } from '../seeds.ts';

itReaches(CLASSES, 20, [
  'object moved',
  'object overtaken',
  'mover pause',
  'mover crash',
  'node pause',
  'node crash',
  'pool stall',
  'cancellation',
  'clone',
  'healing',
  'upload',
  'refused upload',
  'class rm refused',
  'pool deletion',
]);
itRunsFreshSeeds(CLASSES, 200);
