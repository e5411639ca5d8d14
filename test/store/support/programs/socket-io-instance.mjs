/** An embedded member with a Socket.IO server that broadcasts what its clients send. */
import { createServer } from 'node:http';
import { createAdapter } from 'quorate/socket.io';
import { openStore } from 'quorate/store';
import { Server } from 'socket.io';

const { port, ...options } = JSON.parse(process.argv[2] ?? '');
const store = await openStore(options);
const http = createServer();
const io = new Server(http, { adapter: createAdapter(store, { timeoutMs: options.timeoutMs }) });
io.on('connection', (socket) => {
  socket.on('send', (event) => io.emit('event', event));
  socket.on('confirm', (event, respond) =>
    io.timeout(options.timeoutMs).emit('event', event, respond),
  );
  socket.on('servers', async (respond) => respond(await io.of('/').adapter.serverCount()));
  socket.on('members', async (respond) => respond(await store.members()));
  socket.on('health', async (respond) => respond(await store.health()));
});
http.listen(port, '127.0.0.1', () => console.log(`${options.name} serves clients`));
