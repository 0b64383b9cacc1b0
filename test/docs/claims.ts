/** Which test runs each `sh` block of getting started and the guides. commands.test.ts checks that none is left out. */
import type { Block } from '../support/manual.ts';

/** The path of a test file below test/, or the reason why no test can run the block. */
type Claim = { readonly test: string } | { readonly notRun: string };

export const GUIDES: Claim = { test: 'e2e/manual/guides.long.test.ts' };
const RECIPES: Claim = { test: 'e2e/manual/recipes.long.test.ts' };

/**
 * By page. A key is the start of a block, a second-level heading, or `*` for the rest of a page that its test runs from
 * top to bottom. The first key that fits applies.
 */
export const CLAIMS: Readonly<Record<string, Readonly<Record<string, Claim>>>> = {
  'docs/guides/volumes.md': { 'Migrate from RBD': RECIPES, '*': GUIDES },
  'docs/guides/virtual-machines.md': { '*': GUIDES },
  'docs/guides/data-protection.md': { '*': GUIDES },
  'docs/guides/objects.md': { '*': GUIDES },
  'docs/guides/sync-and-sharing.md': { '*': GUIDES },
  'docs/guides/security.md': {
    usermod: { notRun: 'it changes the users and services of an installed hypervisor' },
    'Replace the Ceph key': { notRun: 'it would lock the other tests out of the Ceph cluster that they share' },
    'Encryption at rest': RECIPES,
    '*': GUIDES,
  },
};

export function claimOf(page: string, { section, text }: Block): { key: string; claim: Claim } | undefined {
  const entries = Object.entries(CLAIMS[page] ?? {}).map(([key, claim]) => ({ key, claim }));
  return entries.find(({ key }) => key === '*' || key === section || text.startsWith(key));
}
