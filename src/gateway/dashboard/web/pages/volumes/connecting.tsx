/** The snippets that attach a volume to QEMU, to libvirt or to a host, or export it. */
import { useSignal } from '@preact/signals';
import { isSnippetName, shellWord } from '../../../../web/texts.ts';
import { api } from '../../api.ts';
import { useResource } from '../../resource.ts';
import { cluster } from '../../stream.ts';
import { Card, Checkbox, Field, Loaded, Segments, Snippet } from '../../ui.ts';
import { ofVolume, type Target } from './target.ts';

const USES = {
  qemu: ['QEMU', 'QEMU options', 'Add these options on the host of the node. QEMU reconnects if the node restarts.'],
  libvirt: ['libvirt', 'libvirt disk', "Add this to the devices of a domain on the node's host."],
  uri: ['URI', 'NBD URI', "For nbdcopy, qemu-img and other NBD clients on the node's host."],
  map: ['Device', 'map command', 'Run this as root on any host of the cluster. Add --mount DIR to mount it too.'],
  export: ['Export', 'export command', 'Run this on any host of the cluster. The image is crash-consistent.'],
} as const;

type Use = keyof typeof USES;

interface SnippetRequest {
  volume: Target;
  /** The name, or the id as `id:42`. */
  name: string;
  use: Use;
  node: string | undefined;
  guest: boolean;
}

async function snippetFor({ volume, name, use, node, guest }: SnippetRequest, signal: AbortSignal): Promise<string> {
  const isSnapshot = volume.kind === 'snapshot';
  if (use === 'map') return `archipelago volume map ${shellWord(name)}${isSnapshot ? ' --read-only' : ''}`;
  if (use === 'export') return `archipelago volume export ${shellWord(name)} ${volume.kind}-${volume.id}.raw`;
  const { uri } = ofVolume(volume.id, await api('volumeUri', { name, query: { node, format: use, guest } }, signal));
  if (use !== 'qemu') return uri;
  return `-blockdev ${shellWord(uri)} -device virtio-blk-pci,drive=${JSON.parse(uri)['node-name']}`;
}

export function ConnectCard({ volume, owner }: { volume: Target; owner: string | undefined }) {
  const use = useSignal<Use>('qemu');
  const chosenNode = useSignal<string | undefined>(undefined);
  const prefersId = useSignal(false);
  // By default only for QEMU: growth would end the I/O of a guest whose libvirt cannot reconnect.
  const choseGuest = useSignal<boolean | undefined>(undefined);
  const nodes = cluster.value?.nodes.filter(({ up }) => up).map(({ name }) => name) ?? [];
  const node = [chosenNode.value, owner].find((name) => name !== undefined && nodes.includes(name)) ?? nodes[0];
  const offersGuest = use.value === 'qemu' || use.value === 'libvirt';
  // The definition of a snapshot is always pinned.
  const needsId = !isSnippetName(volume.name) || (offersGuest && volume.kind === 'snapshot');
  const name = needsId || prefersId.value ? `id:${volume.id}` : volume.name;
  const guest = offersGuest && (choseGuest.value ?? use.value === 'qemu');
  const request = { volume, name, use: use.value, node, guest };
  const snippet = useResource((signal) => snippetFor(request, signal), [name, use.value, node, guest]);
  const [, label, hint] = USES[use.value];
  const chooseUse = (value: Use) => {
    use.value = value;
    choseGuest.value = undefined;
  };
  const chooseNode = (value: string) => {
    chosenNode.value = value;
  };
  const toggleId = () => {
    prefersId.value = !prefersId.value;
  };
  const toggleGuest = () => {
    choseGuest.value = !guest;
  };
  const needsNode = use.value !== 'map' && use.value !== 'export' && nodes.length > 0;
  return (
    <Card title="Connect">
      <div class="toolbar">
        <Segments
          label="Client"
          value={use.value}
          onChange={chooseUse}
          options={Object.entries(USES).map(([value, [text]]) => [value, text])}
        />
        {needsNode && (
          <Field
            bare
            label="Node"
            options={nodes.map((each) => [each, `Node ${each}`])}
            value={node}
            initial={node}
            onChange={chooseNode}
          />
        )}
        <Checkbox
          label="Use the id, which survives a rename"
          checked={name !== volume.name || guest === true}
          disabled={needsId || guest === true}
          onChange={toggleId}
        />
        {offersGuest && (
          <Checkbox
            label={`Allow online growth${use.value === 'libvirt' ? ' (needs libvirt 9.2 or later)' : ''}`}
            checked={guest === true}
            onChange={toggleGuest}
          />
        )}
      </div>
      <Loaded resource={snippet}>{(text) => <Snippet text={text} label={label} />}</Loaded>
      <p class="muted small">{hint}</p>
    </Card>
  );
}
