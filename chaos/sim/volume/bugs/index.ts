/** All planted bugs. */
import type { Bug } from './bug.ts';
import { COPY_BUGS } from './copies.ts';
import { DURABILITY_BUGS } from './durability.ts';
import { FENCE_BUGS } from './fences.ts';
import { GC_BUGS } from './gc.ts';
import { PLACED_BUGS } from './placed.ts';
import { SHARING_BUGS } from './sharing.ts';

export const BUGS: readonly Bug[] = [
  ...DURABILITY_BUGS,
  ...SHARING_BUGS,
  ...COPY_BUGS,
  ...FENCE_BUGS,
  ...GC_BUGS,
  ...PLACED_BUGS,
];
