/** Detects lock file defects that make `npm ci` fail on other machines. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { withPins } from '../scripts/dependency-pins.ts';

interface Entry {
  optionalDependencies?: Record<string, string>;
}

it('package-lock.json has the optional dependencies of all platforms (scripts/complete-lock.ts)', () => {
  const { packages } = JSON.parse(readFileSync(new URL('../package-lock.json', import.meta.url), 'utf8')) as {
    packages: Record<string, Entry>;
  };
  const missing = Object.entries(packages).flatMap(([parent, { optionalDependencies }]) =>
    Object.keys(optionalDependencies ?? {}).filter(
      (name) => !(`${parent}/node_modules/${name}` in packages || `node_modules/${name}` in packages),
    ),
  );
  expect(Object.keys(packages).length).toBeGreaterThan(100);
  expect(missing).toEqual([]);
});

it('package.json pins the locked production packages (scripts/complete-lock.ts)', () => {
  const [manifest, lock] = ['package.json', 'package-lock.json'].map((name) =>
    JSON.parse(readFileSync(new URL(`../${name}`, import.meta.url), 'utf8')),
  );
  const { dependencies, optionalDependencies } = manifest;
  expect({ dependencies, optionalDependencies }).toEqual(withPins(manifest, lock.packages));
  expect(optionalDependencies['classic-level']).toBe(lock.packages['node_modules/classic-level'].version);
});
