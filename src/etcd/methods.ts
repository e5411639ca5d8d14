/** gRPC methods with their codecs, built from the generated service descriptions. */
import {
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import type { Codec, Method } from '../grpc/method.ts';
import { markRemoverOf } from './byte-order-marks.ts';
import {
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeRangeRequest,
  decodeTxnRequest,
} from './convert/decode.ts';
import {
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  encodeWatchResponse,
} from './convert/encode.ts';
import * as pb from './proto/gen/etcdserverpb/rpc_pb.ts';

type AnyMessage = MessageShape<DescMessage>;

/** Builds a method for client or server use from its generated descriptor. */
export function methodOf<Input extends DescMessage, Output extends DescMessage>(
  description: DescMethod & { readonly input: Input; readonly output: Output },
): Method<MessageShape<Input>, MessageShape<Output>> {
  const { methodKind } = description;
  return {
    path: `/${description.parent.typeName}/${description.name}`,
    requestStream: methodKind === 'client_streaming' || methodKind === 'bidi_streaming',
    responseStream: methodKind === 'server_streaming' || methodKind === 'bidi_streaming',
    request: codecOf(description.input),
    response: codecOf(description.output),
  };
}

/** Hand-written encoders for the messages that dominate a server's CPU time. */
const encoders: ReadonlyMap<DescMessage, (message: never) => Uint8Array> = new Map<
  DescMessage,
  (message: never) => Uint8Array
>([
  [pb.RangeResponseSchema, encodeRangeResponse],
  [pb.PutResponseSchema, encodePutResponse],
  [pb.DeleteRangeResponseSchema, encodeDeleteRangeResponse],
  [pb.TxnResponseSchema, encodeTxnResponse],
  [pb.WatchResponseSchema, encodeWatchResponse],
]);

/** Hand-written decoders for the common forms of requests. */
const decoders: ReadonlyMap<DescMessage, (bytes: Uint8Array) => AnyMessage | undefined> = new Map<
  DescMessage,
  (bytes: Uint8Array) => AnyMessage | undefined
>([
  [pb.RangeRequestSchema, decodeRangeRequest],
  [pb.PutRequestSchema, decodePutRequest],
  [pb.DeleteRangeRequestSchema, decodeDeleteRangeRequest],
  [pb.TxnRequestSchema, decodeTxnRequest],
]);

function codecOf<Message extends DescMessage>(schema: Message): Codec<MessageShape<Message>> {
  const byHand = encoders.get(schema) as
    | ((message: MessageShape<Message>) => Uint8Array)
    | undefined;
  const readByHand = decoders.get(schema) as
    | ((bytes: Uint8Array) => MessageShape<Message> | undefined)
    | undefined;
  const removeMarks = markRemoverOf(schema);
  function read(bytes: Uint8Array): MessageShape<Message> {
    const message = fromBinary(schema, bytes);
    removeMarks(message);
    return message;
  }
  return {
    encode: byHand ?? ((message) => toBinary(schema, message)),
    reservesPrefix: byHand !== undefined,
    decode: readByHand === undefined ? read : (bytes) => readByHand(bytes) ?? read(bytes),
  };
}
