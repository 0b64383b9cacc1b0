import { FIRST_WRITE_HISTORIES } from './first-writes.ts';
import { FORWARDING_HISTORIES } from './forwarding.ts';
import { HANDOVER_HISTORIES } from './handovers.ts';
import type { History } from './history.ts';
import { LEASE_HISTORIES } from './leases.ts';
import { REGION_HISTORIES } from './regions.ts';
import { SEAL_HISTORIES } from './seals.ts';
import { TAKEOVER_HISTORIES } from './takeovers.ts';

export const HISTORIES: readonly History[] = [
  ...LEASE_HISTORIES,
  ...TAKEOVER_HISTORIES,
  ...HANDOVER_HISTORIES,
  ...FORWARDING_HISTORIES,
  ...FIRST_WRITE_HISTORIES,
  ...SEAL_HISTORIES,
  ...REGION_HISTORIES,
];
