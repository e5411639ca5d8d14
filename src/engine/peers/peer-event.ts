/** The events and effects of the stream driver. */
import type { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { LinkId } from './link.ts';

/** The listener accepted a connection. The driver assigns even link ids. */
export interface LinkAccepted {
  readonly type: 'link-accepted';
  readonly link: LinkId;
  /** The remote host, if known. */
  readonly host?: string;
  /**
   * The names and IP addresses in the peer's certificate. Empty if it is not a member certificate,
   * and undefined without TLS.
   */
  readonly certifiedNames: readonly string[] | undefined;
  /** Whether the stream is plain, and the driver can perform `encrypt` on it. */
  readonly canEncrypt?: boolean;
}

/** A dial succeeded. */
export interface LinkConnected {
  readonly type: 'link-connected';
  readonly link: LinkId;
  /** As in {@link LinkAccepted}. */
  readonly certifiedNames?: readonly string[] | undefined;
  readonly canEncrypt?: boolean;
}

/** The stream has switched to TLS. */
export interface LinkEncrypted {
  readonly type: 'link-encrypted';
  readonly link: LinkId;
  /** Of the listener's certificate: its own, or the one that the dialer was shown. */
  readonly fingerprint: string;
}

export interface LinkReceived {
  readonly type: 'link-received';
  readonly link: LinkId;
  /** Ownership passes to the engine, unless `isBorrowed`. */
  readonly bytes: Uint8Array;
  /** The bytes are overwritten once this event is handled. Only on a dialed link. */
  readonly isBorrowed?: boolean;
}

/** The stream's send buffer is full (`blocked` is true) or has drained (false). */
export interface LinkBlocked {
  readonly type: 'link-blocked';
  readonly link: LinkId;
  readonly blocked: boolean;
}

/** The stream closed, or the dial failed. */
export interface LinkClosed {
  readonly type: 'link-closed';
  readonly link: LinkId;
  readonly error: QuorateError | null;
}

export type PeerEvent =
  LinkAccepted | LinkConnected | LinkEncrypted | LinkReceived | LinkBlocked | LinkClosed;

export type PeerEffect =
  /**
   * Connect, resolving the host name on every attempt. The engine assigns odd link ids. When
   * dialing any member, `peer` is 0 and `name` may be undefined.
   */
  | {
      readonly type: 'dial';
      readonly link: LinkId;
      readonly address: string;
      readonly peer: MemberId;
      readonly name: string | undefined;
      /** Whether `encrypt` may follow. */
      readonly hasSecret: boolean;
    }
  /** Send what was written, then switch to TLS. */
  | { readonly type: 'encrypt'; readonly link: LinkId; readonly side: 'client' | 'server' }
  | { readonly type: 'write'; readonly link: LinkId; readonly buffers: readonly Uint8Array[] }
  /** Send what was written, then close. */
  | { readonly type: 'close'; readonly link: LinkId }
  /** The link uses another protocol: pass it to the application, with the bytes read so far. */
  | { readonly type: 'hand-over'; readonly link: LinkId; readonly bytes: Uint8Array };
