/** The I/O limits of a volume: their text, and the dialog that changes them. */
import type { VolumeView } from '../../../../../api/admin.ts';
import { isNoLimit, parseBandwidth, parseCount, parseDuration } from '../../../../../api/text/quantities.ts';
import { exactSize, formatBytes, formatCount } from '../../../../web/format.ts';
import { api } from '../../api.ts';
import { Field, FormDialog, type FormValues, StrongName, showDialog, toast } from '../../ui.ts';
import { addressOf } from './target.ts';

export function describeLimits({ limits }: VolumeView): string {
  if (limits === undefined) return 'None';
  const parts = [
    limits.iops && `${formatCount(limits.iops)} IOPS`,
    limits.bandwidth && `${formatBytes(limits.bandwidth)}/s`,
    limits.burstSeconds && `burst ${limits.burstSeconds} s`,
  ];
  return parts.filter(Boolean).join(', ');
}

/** Returns 0 for no limit. */
function limitFrom(parse: (text: string) => number, text = ''): number {
  return text.trim() === '' || isNoLimit(text) ? 0 : parse(text);
}

const parseSeconds = (text: string) => Math.ceil(parseDuration(text, 's') / 1000);

export function editLimits(volume: VolumeView): void {
  const submit = async (values: FormValues) => {
    const [iops, bandwidth] = [limitFrom(parseCount, values['iops']), limitFrom(parseBandwidth, values['bandwidth'])];
    const body = { iops, bandwidth, burstSeconds: iops || bandwidth ? limitFrom(parseSeconds, values['burst']) : 0 };
    const saved = await api('limitVolume', { name: await addressOf(volume), body });
    toast(saved.limits ? `Limited ${saved.name} to ${describeLimits(saved)}.` : `${saved.name} has no I/O limits.`);
  };
  const { iops, bandwidth, burstSeconds } = volume.limits ?? {};
  showDialog(
    <FormDialog title="Limit I/O" action="Save" onSubmit={submit}>
      <p>
        The limits apply to all clients of <StrongName text={volume.name} /> together. Leave a field empty for no limit.
      </p>
      <Field
        name="iops"
        label="IOPS"
        inputmode="numeric"
        initial={String(iops || '')}
        hint="Reads, writes and trims per second."
      />
      <Field
        name="bandwidth"
        label="Bandwidth"
        initial={bandwidth ? exactSize(bandwidth) : ''}
        hint="Bytes per second, such as 100M or 1.5 GiB/s."
      />
      <Field
        name="burst"
        label="Burst"
        initial={String(burstSeconds || '')}
        hint="The seconds of unused allowance that the volume may save and spend at full speed. Default: none."
      />
    </FormDialog>,
  );
}
