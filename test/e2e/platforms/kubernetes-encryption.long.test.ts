/** The Helm chart with an encrypted store, under real Helm and Kubernetes as in kubernetes-chart.long.test.ts. */
import { expect, it, onTestFinished } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { Ending } from '../../../chaos/process/ending.ts';
import type { StoreKeysView } from '../../../src/api/store-keys.ts';
import { requireTools } from '../../support/tools.ts';
import { HOST_TOOLS } from '../support/hosts.ts';
import { converge } from '../support/kubernetes/cluster.ts';
import { PRODUCT_IMAGE_TOOLS } from '../support/kubernetes/product-images.ts';
import { Site, VERSIONS } from './helm/site.ts';
import { Writers } from './helm/writers.ts';

const TIMEOUT_MS = 30 * 60_000;
const WITH_KEY = '--set store.encryption.secret=store-key';
const [ADD_KEY, REMOVE_SLOT] = blocksOf('docs/guides/kubernetes-operations.md', 'sh', "Replacing the store's key");

requireTools([...HOST_TOOLS, ...PRODUCT_IMAGE_TOOLS, 'kubernetes-packages', 'helm'])('the Helm chart', () => {
  it('encrypts with a Secret, replaces its key under I/O, and refuses other keys', {
    timeout: TIMEOUT_MS,
  }, async () => {
    const ending = new Ending();
    onTestFinished(() => ending.run(), TIMEOUT_MS);
    const site = await Site.create(ending.add, { first: VERSIONS.first });
    const writers = new Writers(site);
    const expectMembers = () => site.expectMembers(['host1', 'host2', 'host3'], ['host4']);
    const slots = async () => (JSON.parse(await site.run('archipelago store-key ls --json')) as StoreKeysView).slots;
    const nodePods = () =>
      site.run(
        'kubectl get pods --selector csi.archipelago/node ' +
          '--output=custom-columns=UID:.metadata.uid,RESTARTS:.status.containerStatuses[0].restartCount',
      );

    await site.prepare();
    await expect(site.install(WITH_KEY)).rejects.toThrow('needs the Secret archipelago/store-key');
    await site.createStoreKey();
    expect(await site.install(WITH_KEY)).toMatch(/if the key is lost, all\s+data is lost/);
    await writers.start();
    const members = await expectMembers();
    expect(await site.run('archipelago doctor')).not.toMatch(/store-key|cipher/);
    const key = (await site.run('cat store.key')).trim();
    const release = await site.run('helm get all archipelago');
    for (const form of [key, btoa(`${key}\n`)]) expect(release).not.toContain(form);

    const [old] = await slots();
    expect(old!.nodes).toEqual(members);
    const removeOld = () => site.run(REMOVE_SLOT!.replace('SLOT', old!.id));
    await expect(removeOld()).rejects.toThrow('is in use');
    const pods = await nodePods();
    await site.run(ADD_KEY!);
    await converge(removeOld);
    expect(await slots()).toEqual([{ id: expect.not.stringMatching(old!.id), intactCopies: 2, nodes: members }]);
    await writers.expectProgress();

    await site.run('kubectl create secret generic old-key --from-file=key=store.key');
    await expect(site.upgrade('--set store.encryption.secret=old-key')).rejects.toThrow('opens no key slot');
    await expect(site.upgrade('--set store.encryption.secret=')).rejects.toThrow('has no key for it');
    expect(await nodePods()).toEqual(pods);
    await site.upgrade('--set workers.maxUnavailable=1');

    await site.run(`kubectl delete pod ${(await site.pod('worker', 'host4')).metadata!.name}`);
    await writers.expectProgress();
    expect(await expectMembers()).toEqual(members);
  });
});
