/** Tempest's API tests for volumes and objects, and those of cinder-tempest-plugin. The manual has the expected results. */
import { beforeAll, expect, it } from 'vitest';
import { readSections } from '../../support/guide.ts';
import type { OpenStackCloud } from './cloud.ts';
import { appendSettings, KEYSTONE_URL, PASSWORD } from './services.ts';

const STATUSES = ['success', 'fail', 'skip'] as const;

interface Result {
  readonly id: string;
  readonly status: (typeof STATUSES)[number];
  readonly cause: string;
}

const SUITES = [
  'tempest.api.object_storage',
  'tempest.api.volume',
  'cinder_tempest_plugin.api',
  'cinder_tempest_plugin.rbac',
];

const PUBLISHED = readSections('docs/design/conformance.md').get('OpenStack')!;

/** The page must name the test or its class. */
const isExplained = (id: string) =>
  id.split(/\W+/).some((name) => /^test_|^[A-Z]/.test(name) && PUBLISHED.includes(`\`${name}\``));

/** A second backend on the same cluster, for retyping and migration. */
const ADD_BACKEND = `
  archipelago openstack config cinder --api=https://10.0.0.2:7003 |
    sed 's/^enabled_backends.*/&,second/; s/^.archipelago.$/[second]/; s/^volume_backend_name.*/volume_backend_name = second/' \\
    >>/etc/cinder/cinder.conf
  systemctl restart cinder-volume`;

const settingsOf = (image: string, flavor: string) =>
  appendSettings('tempest.conf', {
    oslo_concurrency: { lock_path: '/run/lock' },
    auth: {
      admin_username: 'admin',
      admin_password: PASSWORD,
      admin_project_name: 'admin',
      admin_domain_name: 'Default',
      create_isolated_networks: false,
    },
    identity: { uri_v3: KEYSTONE_URL, region: 'one', ca_certificates_file: '/mnt/shared/cert.pem' },
    service_available: { neutron: true, horizon: false, swift: true },
    enforce_scope: { cinder: true },
    compute: { image_ref: image, image_ref_alt: image, flavor_ref: flavor, max_microversion: 2.94 },
    'compute-feature-enabled': { volume_multiattach: true },
    validation: { run_validation: false },
    volume: {
      backend_names: 'archipelago,second',
      backup_driver: 'swift',
      storage_protocol: 'archipelago',
      vendor_name: 'Archipelago',
      manage_snapshot_ref: 'source-name,snapshot-%s',
      max_microversion: 'latest',
    },
    'volume-feature-enabled': {
      multi_backend: true,
      manage_volume: true,
      manage_snapshot: true,
      extend_attached_volume: true,
      volume_revert: true,
      consistency_group: true,
    },
  });

export function testTempest(getCloud: () => OpenStackCloud): void {
  beforeAll(async () => {
    const cloud = getCloud();
    await cloud.run(ADD_BACKEND);
    await cloud.waitUntil('Cinder has the second backend', 'cinder get-pools | grep second');
    const image = await cloud.openstack<{ id: string }>('image show idle');
    const flavor = await cloud.openstack<{ id: string }>('flavor show small');
    await cloud.run(`openstack role create --or-show ResellerAdmin
      mkdir -p tempest; cd tempest; rm -f tempest.conf
${settingsOf(image.id, flavor.id)}`);
  });

  it.for(SUITES)('%s has the published results', async (suite) => {
    const output = await getCloud().run(`cd tempest
      tempest run --config-file tempest.conf --concurrency 4 --regex '^${suite}' >${suite}.log 2>&1 || true
      stestr last --subunit | python3 /mnt/cloud/tempest_results.py | tee ${suite}.json`);
    const results: Result[] = JSON.parse(output);
    const unexplained = results.filter(
      ({ id, status, cause }) => status !== 'success' && !cause.startsWith('Skipped until bug') && !isExplained(id),
    );
    expect(unexplained).toEqual([]);
    const counts = STATUSES.map((status) => results.filter((result) => result.status === status).length);
    expect(PUBLISHED).toContain(`| \`${suite}\` | ${counts.join(' | ')} |`);
  });
}
