/** Keeps docs/design/histories.md in sync with the simulator's histories and planted bugs. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { FIRST_WRITE_HISTORIES } from '../../chaos/sim/ownership/histories/first-writes.ts';
import { FORWARDING_HISTORIES } from '../../chaos/sim/ownership/histories/forwarding.ts';
import { HANDOVER_HISTORIES } from '../../chaos/sim/ownership/histories/handovers.ts';
import { HISTORIES } from '../../chaos/sim/ownership/histories/index.ts';
import { LEASE_HISTORIES } from '../../chaos/sim/ownership/histories/leases.ts';
import { REGION_HISTORIES } from '../../chaos/sim/ownership/histories/regions.ts';
import { SEAL_HISTORIES } from '../../chaos/sim/ownership/histories/seals.ts';
import { TAKEOVER_HISTORIES } from '../../chaos/sim/ownership/histories/takeovers.ts';
import { RANDOMIZED_BUGS, SCRIPTED_BUGS_IN_RANDOMIZED_RUNS } from '../../chaos/sim/ownership/randomized/bugs/index.ts';

const FILES = {
  'leases.ts': LEASE_HISTORIES,
  'takeovers.ts': TAKEOVER_HISTORIES,
  'handovers.ts': HANDOVER_HISTORIES,
  'forwarding.ts': FORWARDING_HISTORIES,
  'first-writes.ts': FIRST_WRITE_HISTORIES,
  'seals.ts': SEAL_HISTORIES,
  'regions.ts': REGION_HISTORIES,
};

const TEXT = readFileSync(new URL('../../docs/design/histories.md', import.meta.url), 'utf8');

it('lists every history with its rule, its script and its planted bug', () => {
  const rows = [...TEXT.matchAll(/^\| (.+) \| .{15,} \| `([a-z-]+\.ts)` \| `([a-z-]+)`( \*)? \|$/gm)];
  const isRandomized = (name: string) => SCRIPTED_BUGS_IN_RANDOMIZED_RUNS.some((bug) => bug.name === name);
  const scripted = Object.entries(FILES).flatMap(([file, histories]) =>
    histories.map(({ rule, bug: { name } }) => ({
      rule: asHeading(rule),
      file,
      name,
      isRandomized: isRandomized(name),
    })),
  );
  expect(rows.map(([, rule, file, name, star]) => ({ rule, file, name, isRandomized: star !== undefined }))).toEqual(
    scripted,
  );
  expect(scripted).toHaveLength(HISTORIES.length);
});

it('lists every bug that only randomized runs have', () => {
  const rows = [...TEXT.matchAll(/^\| `([a-z-]+)` \| (.+) \|$/gm)];
  expect(rows.map(([, name, mistake]) => ({ name, mistake }))).toEqual(
    RANDOMIZED_BUGS.map(({ name, mistake }) => ({ name, mistake: asHeading(mistake) })),
  );
});

function asHeading(text: string): string {
  return `${text.charAt(0).toUpperCase()}${text.slice(1)}`;
}
