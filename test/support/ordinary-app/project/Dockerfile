FROM node:26-alpine
RUN mkdir /uploads && chown node /uploads
USER node
WORKDIR /app
COPY dist ./
