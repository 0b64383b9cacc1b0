/** QEMU accepts what `volume uri --format` prints, whatever a name contains. */
import { expect, it } from 'vitest';
import { attachText } from '../../../../src/gateway/nbd/attaching.ts';
import { requireTools } from '../../../support/tools.ts';
import { RamVolume } from '../../nbd/ram-device.ts';
import { run, serve } from '../../nbd/support.ts';

const NAME = `o'neil, "ö" & <co>`;

requireTools(['qemu-io'])('QEMU', () => {
  it('reads the volume with the qemu and ganeti formats', async () => {
    const volume = new RamVolume(1 << 20);
    volume.bytes.fill(0x5a);
    const { uri } = await serve({ [NAME]: volume });
    const read = ['-r', '-c', 'read -P 0x5a 0 1M'];
    expect(await run('qemu-io', [...read, `json:${attachText('qemu', uri(NAME), 300)}`])).toContain(
      'read 1048576/1048576',
    );
    // Ganeti embeds it in an option list, where commas are escaped by doubling.
    const option = attachText('ganeti', uri(NAME), 300);
    expect(option.replaceAll(',,', '')).not.toContain(',');
    expect(await run('qemu-io', [...read, option.replaceAll(',,', ',')])).toContain('read 1048576/1048576');
  });
});
