/** Which test runs each `sh` block of getting started and the guides. commands.test.ts checks that none is left out. */
import type { Block } from '../../chaos/fixtures/manual.ts';

/** The path of a test file below test/, or the reason why no test can run the block. */
type Claim = { readonly test: string } | { readonly notRun: string };

const GUIDES: Claim = { test: 'e2e/manual/guides.system.test.ts' };
const RECIPES: Claim = { test: 'e2e/manual/recipes.long.test.ts' };
const KUBERNETES: Claim = { test: 'e2e/platforms/kubernetes-pods.long.test.ts' };
const CHART: Claim = { test: 'e2e/platforms/kubernetes-chart.long.test.ts' };
const PROXMOX: Claim = { test: 'e2e/platforms/proxmox.system.test.ts' };
const RELEASE: Claim = { test: 'e2e/installation/release.long.test.ts' };

const onHosts = (...sections: readonly string[]): Record<string, Claim> =>
  Object.fromEntries(sections.map((section) => [section, { test: 'e2e/cluster/operating.long.test.ts' }]));

/**
 * By page. A key is the start of a block, a second-level heading, or `*` for the rest of a page that its test runs from
 * top to bottom. The first key that fits applies.
 */
export const CLAIMS: Readonly<Record<string, Readonly<Record<string, Claim>>>> = {
  'docs/getting-started/quick-start.md': {
    'Install the tools': { notRun: 'it installs what the tests themselves run on' },
    '*': { test: 'e2e/manual/readme.system.test.ts' },
  },
  'docs/getting-started/installing.md': {
    ...onHosts(
      'Three hosts on Ceph',
      'Using a volume',
      'Enabling the object gateway',
      'Shared directory',
      'Hosts with npm',
    ),
    'Debian package': { notRun: 'it downloads packages; the tests call the same build' },
    'Installing from a release': RELEASE,
    'Files of a release': RELEASE,
    'Installing with npm': RELEASE,
    'Moving from npm': { test: 'e2e/installation/debian-package-host.long.test.ts' },
  },
  'docs/guides/operating.md': onHosts(
    'Adding and removing nodes',
    'Replacing a failed node',
    'Rebooting a host',
    'Space usage',
    'Full store',
  ),
  'docs/guides/monitoring.md': onHosts('Current load', 'Prometheus', 'Events and logs'),
  'docs/guides/upgrading.md': {
    ...onHosts('Rolling upgrade'),
    'Upgrading from a repository': RELEASE,
    'Upgrading with npm': { notRun: 'the test hosts cannot reach a registry' },
    Downgrade: RELEASE,
  },
  'docs/guides/troubleshooting.md': onHosts('Running doctor', 'Scrub'),
  'docs/guides/disaster-recovery.md': {
    ...onHosts('Backup', 'Lost majority', 'Lost cluster', 'Adoption', 'Damaged map', 'Damaged object index'),
    'Restore a site': { test: 'e2e/backups/site-guide.long.test.ts' },
  },
  'docs/guides/standby.md': { '*': { test: 'e2e/backups/standby.system.test.ts' } },
  'docs/guides/stores.md': {
    ...onHosts('Ceph'),
    'Erasure-coded pools': { notRun: 'this profile needs six hosts; the tests use k=2 and m=1' },
    'Compression on Ceph': { test: 'e2e/rados/compression.long.test.ts' },
    NFS: { test: '../chaos/process/uml/nfs.ts' },
    GlusterFS: { notRun: 'the tests run GlusterFS without its management daemon' },
  },
  'docs/guides/classes.md': { '*': { test: 'e2e/rados/class-guide.long.test.ts' } },
  'docs/guides/disk-cache.md': { '*': { test: 'e2e/rados/disk-cache.system.test.ts' } },
  'docs/guides/encryption.md': {
    'Recover a lost cluster': { test: 'e2e/encryption/sealed-files.long.test.ts' },
    '*': { test: 'e2e/encryption/keys.system.test.ts' },
  },
  'docs/guides/moving-to-encryption.md': { '*': { test: 'e2e/encryption/move.long.test.ts' } },
  'docs/guides/ganeti.md': { '*': { test: 'e2e/platforms/ganeti-guide.long.test.ts' } },
  'docs/guides/openstack.md': { '*': { test: 'e2e/openstack/cloud/guide.ts' } },
  'docs/guides/proxmox.md': {
    'Set up the hosts': { notRun: 'it joins tested steps of two other pages; a test compares its mount with theirs' },
    'Schedules and backups': PROXMOX,
    'Restore a disk': PROXMOX,
    '*': { notRun: 'Debian has no Proxmox; the tests replay the calls of these commands' },
  },
  'docs/guides/kubernetes.md': {
    'npm ci && npm run package': { notRun: 'it downloads packages and pushes an image; the tests call the same build' },
    'kubectl patch storageprofile': { notRun: 'the tests cannot run KubeVirt' },
    Installation: { test: 'e2e/platforms/helm/site.ts' },
    'Installation with the host package': KUBERNETES,
    'Another kubelet directory or registry': KUBERNETES,
    'Creating a volume': KUBERNETES,
    'After a site restore': KUBERNETES,
    'When a host fails': CHART,
  },
  'docs/guides/kubernetes-operations.md': {
    "Replacing the store's key": { test: 'e2e/platforms/kubernetes-encryption.long.test.ts' },
    'A refused upgrade or rollback': { test: 'e2e/platforms/kubernetes-upgrades.long.test.ts' },
    '*': CHART,
  },
  'docs/guides/volumes.md': { '*': GUIDES },
  'docs/guides/moving.md': { '*': { test: 'e2e/rados/moving-guide.long.test.ts' } },
  'docs/guides/virtual-machines.md': { 'Grow a disk': { test: 'e2e/nbd/guest-growth.long.test.ts' }, '*': GUIDES },
  'docs/guides/data-protection.md': { '*': GUIDES },
  'docs/guides/instant-recovery.md': { '*': { test: 'e2e/manual/instant-recovery.system.test.ts' } },
  'docs/guides/objects.md': { '*': GUIDES },
  'docs/guides/sync-and-sharing.md': { '*': GUIDES },
  'docs/guides/single-sign-on.md': { '*': { test: 'e2e/files/single-sign-on.system.test.ts' } },
  'docs/guides/security.md': {
    usermod: { notRun: 'it changes the users and services of an installed hypervisor' },
    'Replace the Ceph key': { notRun: 'it would lock the other tests out of the Ceph cluster that they share' },
    'LUKS for one disk': RECIPES,
    '*': GUIDES,
  },
};

export function claimOf(page: string, { section, text }: Block): { key: string; claim: Claim } | undefined {
  const entries = Object.entries(CLAIMS[page] ?? {}).map(([key, claim]) => ({ key, claim }));
  return entries.find(({ key }) => key === '*' || key === section || text.startsWith(key));
}
