/** Nest: the module opens the store, runs the processors, and shuts both down with the application. */
import 'reflect-metadata';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { QuorateModule } from 'quorate/nestjs';
import { ConsolePage } from './console-page.ts';
import { DigestsModule } from './digests.ts';
import { ProfilesModule } from './profiles.ts';
import { ReportsModule } from './reports.ts';

@Module({
  imports: [
    QuorateModule.forRoot({
      dataDir: process.env.DATA_DIR ?? './data',
      cluster: { bucket: process.env.STORE_BUCKET ?? './bucket' },
      ...JSON.parse(process.env.FLEET ?? '{}'),
    }),
    ReportsModule,
    ProfilesModule,
    DigestsModule,
  ],
  providers: [ConsolePage],
})
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.create(AppModule, { abortOnError: false });
  app.enableShutdownHooks();
  await app.listen(Number(process.env.PORT ?? 3000), process.env.HOST ?? '0.0.0.0');
  console.log(`listening on port ${app.getHttpServer().address().port}`);
}

main().catch(async (error) => {
  await QuorateModule.close(); // Nest calls no hook after a failed start
  throw error;
});
