/** Who this driver is, and what it can do. */
import { type Methods, PLUGIN_CAPABILITY } from './messages.ts';
import type { NodeWatch } from './node-watch.ts';

/** As `provisioner` of a StorageClass has it. */
export const DRIVER_NAME = 'csi.archipelago';

export function identityService(watch: NodeWatch, version: string): Methods<'Identity'> {
  return {
    GetPluginInfo: async () => ({ name: DRIVER_NAME, vendorVersion: version }),
    GetPluginCapabilities: async () => ({
      capabilities: [
        { service: { type: PLUGIN_CAPABILITY.controllerService }, volumeExpansion: null },
        { service: { type: PLUGIN_CAPABILITY.accessibilityConstraints }, volumeExpansion: null },
        { service: null, volumeExpansion: { type: PLUGIN_CAPABILITY.onlineExpansion } },
      ],
    }),
    /** A restart of the driver would not help a node that does not answer, so that is no failure. */
    Probe: async () => ({ ready: { value: await watch.isReady() } }),
  };
}
