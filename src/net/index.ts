export { NetHost } from './host.ts';
export { ephemeralIdentity, loadOrCreateIdentity, type PeerIdentity, sealIdentity } from './identity.ts';
export { type NonMemberService, requestAsNonMember } from './non-members.ts';
export {
  type CallOptions,
  type Completion,
  DEFAULT_LIMITS,
  DEFAULT_REPLY_BYTES,
  DEFAULT_TIMING,
  type Handler,
  type HostAgreement,
  type Limits,
  type Link,
  type LinkPolicy,
  type LinkState,
  type NetOptions,
  type PayloadSink,
  type Peer,
  type Reply,
  type Responder,
  type Timing,
  type Traffic,
  type WireVersions,
} from './types.ts';
