/** Tables on a terminal and in a pipe. */
import { afterEach, expect, it } from 'vitest';
import { table } from '../../src/terminal/output.ts';
import { width } from '../../src/terminal/text.ts';
import { displayTime } from '../../src/terminal/times.ts';

const DISK = '0b7e2f6c-3c1d-4f0a-9d55-7a1c9e8b2d43.ext.disk0';
const NAMES = [DISK, `${DISK}@hourly-20260301T120000Z`, '数据库'.repeat(28), '💾e\u0301'.repeat(20)];
const LABEL = 'kubernetes/claim=production/data-postgres-0';
const TIME = '2026-03-01T12:00:00.123Z';

const { isTTY, columns } = process.stdout;
afterEach(() => void Object.assign(process.stdout, { isTTY, columns }));

function render(names: readonly string[], terminalColumns: number | null): string[] {
  Object.assign(process.stdout, { isTTY: terminalColumns !== null, columns: terminalColumns ?? 40 });
  const rows = names.map((name) => [name, '10G', '-', displayTime(TIME), LABEL]);
  return table(['NAME', 'SIZE', 'OWNER', 'CREATED', 'LABELS'], rows, ['SIZE'], ['OWNER', 'LABELS', 'CREATED']).split(
    '\n',
  );
}

it.each([20, 41, 80, 120])('fits %i columns, and keeps every character of a name', (available) => {
  for (const name of NAMES) {
    const lines = render([name], available);
    expect(Math.max(...lines.map(width))).toBeLessThanOrEqual(available);
    expect(lines.map((line) => line.trim().split(' ')[0]).join('')).toContain(name);
  }
});

it('hides and shortens optional columns before it wraps the name of a Ganeti disk', () => {
  expect(render(NAMES.slice(0, 2), 80)).toEqual([
    `${'NAME'.padEnd(DISK.length)}  SIZE  LABELS`,
    `${DISK}   10G  kubernetes/c…-postgres-0`,
    `${DISK}   10G  kubernetes/c…-postgres-0`,
    '  @hourly-20260301T120000Z',
    '(Hidden: CREATED. Add `| cat` to see all.)',
  ]);
});

it('prints everything into a pipe, and everything but milliseconds on a wide terminal', () => {
  expect(render([DISK], null).slice(1)).toEqual([`${DISK}   10G  -      ${TIME}  ${LABEL}`]);
  expect(render([DISK], 128).slice(1)).toEqual([`${DISK}   10G  -      2026-03-01T12:00:00Z  ${LABEL}`]);
});
