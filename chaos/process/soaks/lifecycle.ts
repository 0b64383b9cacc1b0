import { runLifecycle } from '../lifecycle/run.ts';
import type { Soak } from '../soak.ts';

export const soak: Soak = {
  name: 'lifecycle',
  summary: 'sixteen operators run every volume command against a byte model, under pauses and kills',
  minutes: 20,
  run: runLifecycle,
};
