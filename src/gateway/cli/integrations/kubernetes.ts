/** `archipelago kubernetes`: resources for the volumes of a restored site. */
import { createReadStream } from 'node:fs';
import { type Command, Option } from 'commander';
import type { AdminRequest } from '../../../api/client/client.ts';
import { escapeJsonControls } from '../../../base/index.ts';
import { warn } from '../../../terminal/output.ts';
import { addGroup, addLeaf, type CliSession, type CliSetup } from '../leaf.ts';
import { addPodCommands } from './kubernetes-pods.ts';

interface ReplacementOptions {
  from?: string;
  storageClass: string;
}

export function addKubernetesCommands(program: Command, session: CliSession, { handlers }: CliSetup): void {
  const kubernetes = addGroup(program, 'kubernetes', 'Run the pods of the Helm chart, and reconnect a restored site');
  addPodCommands(kubernetes, session, handlers);
  addLeaf<ReplacementOptions>(kubernetes, session, {
    usage: 'replacements',
    summary: 'Print PersistentVolumes and VolumeSnapshotContents for a restored site',
    details:
      'Prints a list for kubectl, and changes nothing. Each PersistentVolume is reserved for its claim, and each ' +
      'VolumeSnapshotContent comes with its VolumeSnapshot. If Kubernetes has survived, pass its resources with ' +
      '--from. Otherwise the list is built from the labels of the volumes. Exits with status 1 if it had to leave ' +
      'something out. See docs/guides/kubernetes.md.',
    options: [
      new Option('--from <file>', 'the resources to replace, as JSON; - is standard input'),
      new Option('--storage-class <name>', 'class of the PersistentVolumes, without --from')
        .default('archipelago')
        .conflicts('from'),
    ],
    examples: [
      'kubernetes replacements --from resources.json >replacements.json',
      'kubernetes replacements | kubectl create -f -',
    ],
    async run({ options, api }) {
      const { items, warnings, isComplete } = await buildReplacements(api, options);
      warn(items.length === 0 && isComplete ? ['no volume or snapshot needs a replacement'] : warnings);
      const json = { apiVersion: 'v1', kind: 'List', items };
      return { json, text: escapeJsonControls(JSON.stringify(json, null, 2)), exitStatus: isComplete ? 0 : 1 };
    },
  });
}

/** Imports lazily, so that other commands load neither gRPC nor zod. */
async function buildReplacements(api: AdminRequest, { from, storageClass }: ReplacementOptions) {
  const { readInventory } = await import('../../../integrations/csi/replacements/inventory.ts');
  if (from === undefined) {
    const { rebuildResources } = await import('../../../integrations/csi/replacements/from-labels.ts');
    return rebuildResources(await readInventory(api), storageClass);
  }
  const { readResources } = await import('../../../integrations/csi/replacements/resources.ts');
  const { replaceResources } = await import('../../../integrations/csi/replacements/from-resources.ts');
  const resources =
    from === '-'
      ? await readResources(process.stdin, 'standard input')
      : await readResources(createReadStream(from), from);
  return replaceResources(await readInventory(api), resources);
}
