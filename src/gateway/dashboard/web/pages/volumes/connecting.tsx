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
}

async function snippetFor({ volume, name, use, node }: SnippetRequest, signal: AbortSignal): Promise<string> {
  const isSnapshot = volume.kind === 'snapshot';
  if (use === 'map') return `archipelago volume map ${shellWord(name)}${isSnapshot ? ' --read-only' : ''}`;
  if (use === 'export') return `archipelago volume export ${shellWord(name)} ${volume.kind}-${volume.id}.raw`;
  const { uri } = ofVolume(volume.id, await api('volumeUri', { name, query: { node, format: use } }, signal));
  if (use !== 'qemu') return uri;
  return `-blockdev ${shellWord(uri)} -device virtio-blk-pci,drive=${JSON.parse(uri)['node-name']}`;
}

export function ConnectCard({ volume, owner }: { volume: Target; owner: string | undefined }) {
  const use = useSignal<Use>('qemu');
  const chosenNode = useSignal<string | undefined>(undefined);
  const prefersId = useSignal(false);
  const nodes = cluster.value?.nodes.filter(({ up }) => up).map(({ name }) => name) ?? [];
  const node = [chosenNode.value, owner].find((name) => name !== undefined && nodes.includes(name)) ?? nodes[0];
  const needsId = !isSnippetName(volume.name);
  const name = needsId || prefersId.value ? `id:${volume.id}` : volume.name;
  const request = { volume, name, use: use.value, node };
  const snippet = useResource((signal) => snippetFor(request, signal), [name, use.value, node]);
  const [, label, hint] = USES[use.value];
  const chooseUse = (value: Use) => {
    use.value = value;
  };
  const chooseNode = (value: string) => {
    chosenNode.value = value;
  };
  const toggleId = () => {
    prefersId.value = !prefersId.value;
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
          checked={name !== volume.name}
          disabled={needsId}
          onChange={toggleId}
        />
      </div>
      <Loaded resource={snippet}>{(text) => <Snippet text={text} label={label} />}</Loaded>
      <p class="muted small">{hint}</p>
    </Card>
  );
}
