/** The form fields that several dialogs share. */
import { parseVolumeSize } from '../../../../../api/text/quantities.ts';
import { can } from '../../session.ts';
import { cluster } from '../../stream.ts';
import { Field } from '../../ui.ts';

export const sizeFrom = (text = '') => parseVolumeSize(text);

export function optionalSizeFrom(text = ''): number | undefined {
  return text.trim() === '' ? undefined : sizeFrom(text);
}

/** `fallback` says what an empty field means, and makes the field optional. */
export function SizeField({ initial, fallback }: { initial?: string; fallback?: string }) {
  const hint = `Such as 10G or 1.5 TiB. Units are powers of 1024.${fallback ? ` Default: ${fallback}.` : ''}`;
  return <Field name="size" label="Size" initial={initial} required={!fallback} hint={hint} />;
}

/** Offers the targets, and proposes the first. */
export function TargetField({ targets }: { targets: readonly string[] }) {
  const hint = 's3://BUCKET/PREFIX, or a directory on the node. The node uses its own S3 credentials.';
  return (
    <>
      <Field name="target" label="Target" list="known-targets" initial={targets[0]} required hint={hint} />
      <datalist id="known-targets">
        {targets.map((target) => (
          <option value={target} />
        ))}
      </datalist>
    </>
  );
}

/** Only admins assign volumes to accounts. */
export function AccountField({ fallback }: { fallback: string }) {
  const hint = `Its users may download the volume's snapshots. Default: ${fallback}.`;
  return can('addUser') && <Field name="account" label="Account" hint={hint} />;
}

/** Offers the nodes that can own a volume, and proposes the one with the fewest. */
export function NodeField({ except }: { except?: string | undefined }) {
  const nodes = (cluster.value?.nodes ?? []).filter(({ name, up, lease }) => up && lease && name !== except);
  const options = nodes.map(({ name }) => name);
  const initial = nodes.toSorted((a, b) => a.volumes - b.volumes)[0]?.name;
  const hint = nodes.length === 0 && 'No other node is up. Start or add one first.';
  return <Field name="node" label="New owner" options={options} initial={initial} hint={hint} required />;
}
