/** Sends to the clients of a Socket.IO cluster from a process that has no server. */
import { MessageType } from 'socket.io-adapter';
import { QuorateError } from '../../base/errors.ts';
import type { BusMessage, MessageBus } from './bus.ts';
import { anonymousUid } from './discovery.ts';

/** Maps each event name to the signature of its listener. */
export type EventMap<Events> = { [Name in keyof Events]: (...args: never[]) => unknown };

/** Allows any event with any arguments. */
export type AnyEvents = Record<string, (...args: unknown[]) => unknown>;

interface Selection {
  readonly nsp: string;
  readonly rooms: readonly string[];
  readonly except: readonly string[];
  readonly flags: { readonly volatile?: true; readonly compress?: boolean };
}

type Rooms = string | readonly string[];

const eventPacketType = 2;
const reservedEvents =
  /^(?:connect|connect_error|disconnect|disconnecting|(?:new|remove)Listener)$/;

/**
 * Selects sockets and sends to them, with the methods of a Socket.IO server. Each promise resolves
 * when a majority has stored the message, or with `durable: false`, when it is sent.
 * A failure is also logged, so a promise may be ignored.
 */
export class Emitter<Events extends EventMap<Events> = AnyEvents> {
  readonly #bus: MessageBus;
  readonly #selection: Selection;

  /** Use `createEmitter()`. @internal */
  constructor(
    bus: MessageBus,
    selection: Selection = { nsp: '/', rooms: [], except: [], flags: {} },
  ) {
    this.#bus = bus;
    this.#selection = selection;
  }

  /** Selects all sockets of a namespace. */
  of(nsp: string): Emitter<Events> {
    return this.#with({
      nsp: nsp.startsWith('/') ? nsp : `/${nsp}`,
      rooms: [],
      except: [],
      flags: {},
    });
  }

  /** Selects the sockets in these rooms, in addition to rooms selected earlier. */
  to(rooms: Rooms): Emitter<Events> {
    return this.#with({ rooms: this.#selection.rooms.concat(rooms) });
  }

  /** The same as `to()`. */
  in(rooms: Rooms): Emitter<Events> {
    return this.to(rooms);
  }

  /** Excludes the sockets in these rooms. */
  except(rooms: Rooms): Emitter<Events> {
    return this.#with({ except: this.#selection.except.concat(rooms) });
  }

  /** Drops the event for clients that are not ready to receive it. */
  get volatile(): Emitter<Events> {
    return this.#with({ flags: { ...this.#selection.flags, volatile: true } });
  }

  /** Sets whether the event is compressed. */
  compress(compress: boolean): Emitter<Events> {
    return this.#with({ flags: { ...this.#selection.flags, compress } });
  }

  /** Sends an event. @throws QuorateError `invalid-name`, `unsupported-value` for a callback */
  emit<Name extends keyof Events & string>(
    event: Name,
    ...args: Parameters<Events[Name]>
  ): Promise<void> {
    const packet = { type: eventPacketType, data: checked(event, args), nsp: this.#selection.nsp };
    return this.#send(MessageType.BROADCAST, { packet });
  }

  /** Sends an event to the servers. @throws as `emit()` */
  serverSideEmit(event: string, ...args: unknown[]): Promise<void> {
    return this.#send(MessageType.SERVER_SIDE_EMIT, { packet: checked(event, args) });
  }

  /** Makes the selected sockets join rooms. */
  socketsJoin(rooms: Rooms): Promise<void> {
    return this.#send(MessageType.SOCKETS_JOIN, { rooms: [rooms].flat() });
  }

  /** Makes the selected sockets leave rooms. */
  socketsLeave(rooms: Rooms): Promise<void> {
    return this.#send(MessageType.SOCKETS_LEAVE, { rooms: [rooms].flat() });
  }

  /** Disconnects the selected sockets, and with `close` also their connections. */
  disconnectSockets(close = false): Promise<void> {
    return this.#send(MessageType.DISCONNECT_SOCKETS, { close });
  }

  #with(change: Partial<Selection>): Emitter<Events> {
    return new Emitter(this.#bus, { ...this.#selection, ...change });
  }

  #send(type: MessageType, data: object): Promise<void> {
    const { nsp, ...opts } = this.#selection;
    return this.#bus.send({ type, uid: anonymousUid, nsp, data: { ...data, opts } } as BusMessage);
  }
}

function checked(event: string, args: readonly unknown[]): unknown[] {
  if (reservedEvents.test(event))
    throw new QuorateError('invalid-name', `"${event}" is a reserved event name in Socket.IO`);
  if (typeof args.at(-1) !== 'function') return [event, ...args];
  const text = `an emitter cannot receive acknowledgements for "${event}": emit it from a server`;
  throw new QuorateError('unsupported-value', text);
}
